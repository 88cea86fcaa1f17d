// Asks for the access key.

import { signIn } from "../api.js";
import { form } from "../dialogs.js";
import { field, h, input } from "../dom.js";

/**
 * @param {import("../page.js").Page} page
 * @param {() => unknown} proceed
 */
export function loginView(page, proceed) {
  const id = input({ required: true, autocomplete: "username" });
  const secret = input({ required: true, type: "password", autocomplete: "current-password" });
  const content = [
    h("p", {}, "Use an access key of this cluster. ", h("code", {}, "minidynamo key create"), " makes one."),
    field("Key id", id),
    field("Secret", secret),
    h("p", { class: "hint" }, "The page keeps the key only in memory, so it asks again after a reload."),
  ];
  page.root.classList.add("card", "login");
  page.title("Sign in");
  page.root.append(
    form(content, h("button", { class: "primary" }, "Sign in"), async () => {
      await signIn(id.value.trim(), secret.value.trim());
      proceed();
    }),
  );
  id.focus();
}
