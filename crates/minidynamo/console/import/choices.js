// The fields that decide how a CSV file is read. They stand for the flags of `minidynamo import`.

import { field, h, select } from "../dom.js";
import { TYPES, preview } from "../items/values.js";

/** @typedef {import("./file.js").Choices} Choices */
/** @typedef {import("./file.js").Csv} Csv */

/** @type {[string, string][]} */
const MARKS = [["", "As the cells show"], ["point", "Point: 1,234.5"], ["comma", "Comma: 1.234,5"]];
/** @type {[string, string][]} */
const ENCODINGS = [
  ["", "UTF-8 or UTF-16"],
  ["windows-1252", "Western (Windows-1252)"],
  ["iso-8859-15", "Western (ISO-8859-15)"],
  ["macintosh", "Western (Mac)"],
  ["windows-1250", "Central European (Windows-1250)"],
  ["windows-1251", "Cyrillic (Windows-1251)"],
  ["windows-1253", "Greek (Windows-1253)"],
  ["windows-1254", "Turkish (Windows-1254)"],
  ["windows-1255", "Hebrew (Windows-1255)"],
  ["windows-1256", "Arabic (Windows-1256)"],
  ["windows-1257", "Baltic (Windows-1257)"],
  ["shift_jis", "Japanese (Shift JIS)"],
  ["gbk", "Simplified Chinese (GBK)"],
  ["big5", "Traditional Chinese (Big5)"],
  ["euc-kr", "Korean (EUC-KR)"],
];

/** @param {string} column */
function labelOf(column) {
  return preview({ S: column }, 40);
}

/**
 * What the user can do about the file's problem.
 * @param {Csv | null} csv
 */
export function request(csv) {
  if (!csv?.question) return undefined;
  const { topic, column = "" } = csv.question;
  return { type: `Choose the type of ${labelOf(column)}, or correct the file.`, decimal: "Choose the decimal mark.", encoding: "Choose the file's encoding." }[topic];
}

/**
 * @param {import("../api.js").Table} table
 * @param {Csv} csv
 * @param {Choices} choices The fields change them.
 * @param {() => void} changed
 */
export function choiceFields(table, { columns, question }, choices, changed) {
  const types = Object.entries(TYPES).map(([type, [text]]) => /** @type {[string, string]} */ ([type, text]));
  const typeField = (/** @type {Csv["columns"][number]} */ { name, type }) => {
    const isKey = table.AttributeDefinitions.some((it) => it.AttributeName === name);
    const choice = select(type ? types : [["", "Choose…"], ...types], type ?? "", { disabled: isKey, "aria-label": `Type of ${labelOf(name)}`, "aria-invalid": !type && "true" });
    choice.onchange = () => {
      choices.types.set(name, choice.value);
      changed();
    };
    return field(labelOf(name), choice);
  };
  /** @type {(label: string, topic: "decimal" | "encoding", options: [string, string][]) => HTMLElement} */
  const fileField = (label, topic, options) => {
    const choice = select(options, choices[topic], { "aria-label": label, "aria-invalid": question?.topic === topic && "true" });
    choice.onchange = () => {
      choices[topic] = choice.value || undefined;
      // Another encoding gives the columns other names.
      if (topic === "encoding") choices.types.clear();
      changed();
    };
    return field(label, choice);
  };
  return [
    h("div", { class: "row" }, fileField("Encoding", "encoding", ENCODINGS), fileField("Decimal mark", "decimal", MARKS)),
    columns.length > 0 && h("p", {}, "Check the types of the columns. An empty cell is an absent attribute."),
    columns.length > 0 && h("div", { class: "types" }, columns.map(typeField)),
  ];
}
