// Forms, questions and short confirmations.

import { button, failed, field, h, input, show } from "./dom.js";

/** @typedef {import("./dom.js").Child} Child */

/**
 * A form that runs one action at a time, and shows its error above the buttons.
 * @param {Child[]} content
 * @param {Child} buttons
 * @param {() => Promise<unknown>} action
 */
export function form(content, buttons, action) {
  const errors = h("div");
  const element = h("form", { class: "stack" }, ...content, errors, h("div", { class: "actions" }, buttons));
  element.onsubmit = async (event) => {
    event.preventDefault();
    if (element.ariaBusy === "true") return;
    element.ariaBusy = "true";
    show(errors);
    try {
      await action();
    } catch (error) {
      show(errors, failed(error));
      errors.scrollIntoView({ block: "nearest" });
    } finally {
      element.ariaBusy = "false";
    }
  };
  return element;
}

/**
 * Opens a form in a dialog, which closes once the action has succeeded.
 * @param {{title: string, submit: string, destroys?: boolean, onlyReads?: boolean}} options
 * @param {Child[]} content
 * @param {() => Promise<unknown>} action
 */
export function ask({ title, submit, destroys, onlyReads }, content, action) {
  const dialog = h("dialog", { "aria-label": title }, h("h2", {}, title));
  dialog.onclose = () => dialog.remove();
  const cancel = button("Cancel", () => dialog.close());
  // A change that has begun can't be cancelled. The handler returns nothing, because false would also keep the dialog open.
  dialog.oncancel = (event) => {
    if (cancel.disabled) event.preventDefault();
  };
  const run = async () => {
    cancel.disabled = !onlyReads;
    try {
      await action();
      dialog.close();
    } catch (error) {
      if (!dialog.open && error instanceof Error) toast(error.message);
      throw error;
    } finally {
      cancel.disabled = false;
    }
  };
  dialog.append(form(content, [cancel, h("button", { class: destroys ? "danger" : "primary" }, submit)], run));
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/**
 * Asks for the name of what an action deletes.
 * @param {string} kind Such as "table".
 * @param {string} name
 * @param {string} warning
 * @param {() => Promise<unknown>} action
 */
export function askToDelete(kind, name, warning, action) {
  const typed = input({ required: true });
  const content = [h("p", {}, warning), field(`Type ${name} to confirm`, typed)];
  ask({ title: `Delete ${kind} ${name}?`, submit: `Delete ${kind}`, destroys: true }, content, async () => {
    if (typed.value !== name) throw new Error(`That is not the ${kind}'s name. Nothing was deleted.`);
    await action();
  });
}

/**
 * Says for a few seconds that something was done.
 * @param {string} text
 */
export function toast(text) {
  const message = h("p", {}, text);
  document.querySelector("#toast")?.replaceChildren(message);
  setTimeout(() => message.remove(), 5000);
}
