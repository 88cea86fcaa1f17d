// Shows a search as a program.

import { copy, escapeControls } from "../clipboard.js";
import { ask } from "../dialogs.js";
import { h, show } from "../dom.js";
import { switcher } from "./grid.js";

/** @typedef {{operation: string, request: object}} Call */
/** @typedef {{boolean: (value: boolean) => string, binary: (base64: string) => string}} Notation */

/** A program always names an endpoint, because an SDK without one calls AWS. */
const DEFAULT_ENDPOINT = '"http://127.0.0.1:8000"';

/**
 * A request as source text. Both languages read JSON's strings.
 * @param {unknown} value
 * @param {Notation} notation
 * @param {number} [depth]
 * @returns {string}
 */
function literal(value, notation, depth = 0) {
  if (typeof value === "boolean") return notation.boolean(value);
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const members = Object.entries(value).filter(([, it]) => it !== undefined).map(([name, it]) => {
    const text = literal(it, notation, depth + 1);
    return `${JSON.stringify(name)}: ${name === "B" ? notation.binary(text) : text}`;
  });
  const indent = "    ".repeat(depth);
  return depth > 1 ? `{${members.join(", ")}}` : `{\n${members.map((it) => `${indent}    ${it},\n`).join("")}${indent}}`;
}

/** @param {Call} call */
function python({ operation, request }) {
  const text = literal(request, { boolean: (it) => (it ? "True" : "False"), binary: (it) => `base64.b64decode(${it})` });
  return `${text.includes("base64.") ? "import base64\n" : ""}import os

import boto3

endpoint = os.environ.get("AWS_ENDPOINT_URL") or ${DEFAULT_ENDPOINT}
client = boto3.client("dynamodb", endpoint_url=endpoint)
request = ${text}
for page in client.get_paginator("${operation.toLowerCase()}").paginate(**request):
    for item in page["Items"]:
        print(item)
`;
}

/** @param {Call} call */
function javascript({ operation, request }) {
  return `import { DynamoDBClient, paginate${operation} } from "@aws-sdk/client-dynamodb";

const endpoint = process.env.AWS_ENDPOINT_URL || ${DEFAULT_ENDPOINT};
const client = new DynamoDBClient({ endpoint });
const request = ${literal(request, { boolean: String, binary: (it) => `Buffer.from(${it}, "base64")` })};
for await (const page of paginate${operation}({ client }, request)) {
    for (const item of page.Items) console.log(item);
}
`;
}

/** @type {Record<string, (call: Call) => string>} */
const LANGUAGES = { Python: python, JavaScript: javascript };

let language = "Python";

/** @param {Call} call */
export function showCode(call) {
  const code = h("pre", { class: "place", tabindex: 0 });
  const render = (/** @type {string} */ choice) => show(code, escapeControls(LANGUAGES[(language = choice)](call)));
  render(language);
  const hint = h("p", { class: "hint" }, "Set AWS_ENDPOINT_URL to the router's address for DynamoDB. The SDK also needs a region and a key.");
  const content = [switcher("Language", Object.keys(LANGUAGES), language, render), code, hint];
  const dialog = ask({ title: "The search as code", submit: "Copy", onlyReads: true }, content, () => copy(code.textContent ?? "", "the code"));
  dialog.classList.add("wide");
}
