// Asks for the access key.

import { needsKey, signIn } from "../api.js";
import { form } from "../dialogs.js";
import { button, field, h, input } from "../dom.js";

/**
 * @param {() => unknown} proceed
 * @param {HTMLElement} [alternative] A further button.
 */
function keyForm(proceed, alternative) {
  const id = input({ required: true, autocomplete: "username" });
  const secret = input({ required: true, type: "password", autocomplete: "current-password" });
  const content = [
    h("p", {}, "Use an access key of this cluster. ", h("code", {}, "minidynamo key create"), " makes one."),
    field("Key id", id),
    field("Secret", secret),
    h("p", { class: "hint" }, "The page keeps the key only in memory, so it asks again after a reload."),
  ];
  return form(content, [alternative, h("button", { class: "primary" }, "Sign in")], async () => {
    await signIn(id.value.trim(), secret.value.trim());
    proceed();
  });
}

/**
 * @param {import("../page.js").Page} page
 * @param {() => unknown} proceed
 */
export function loginView(page, proceed) {
  page.root.classList.add("card", "login");
  page.title("Sign in");
  page.root.append(keyForm(proceed));
  page.root.querySelector("input")?.focus();
}

/**
 * Covers a view until it needs no key any more, or closes.
 * @param {import("../page.js").Page} page
 * @param {string} reason
 * @param {() => unknown} proceed
 * @param {() => unknown} leave
 */
export function loginDialog(page, reason, proceed, leave) {
  const notice = h("p", { class: "notice warning", role: "alert" }, reason, page.isInUse && " Sign in to go on with your work.");
  const dialog = h("dialog", { id: "login", "aria-label": "Sign in" }, h("h2", {}, "Sign in"));
  dialog.append(h("div", { class: "stack" }, notice, keyForm(() => dialog.close(), button("Sign out", leave))));
  dialog.onclose = () => {
    // A page can't always keep Escape from closing a dialog.
    if (page.isOpen && needsKey()) {
      dialog.showModal();
      return;
    }
    dialog.remove();
    if (page.isOpen) proceed();
  };
  document.body.append(dialog);
  dialog.showModal();
}
