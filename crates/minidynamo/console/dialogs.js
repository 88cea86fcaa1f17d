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
 * @param {string} title
 * @param {(dialog: HTMLDialogElement) => HTMLElement} content
 */
function open(title, content) {
  const dialog = h("dialog", { "aria-label": title }, h("h2", {}, title));
  dialog.addEventListener("close", () => dialog.remove());
  dialog.append(content(dialog));
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/**
 * Opens a dialog that only informs.
 * @param {string} title
 * @param {Child[]} content
 */
export function tell(title, content) {
  return open(title, (dialog) => h("div", { class: "stack" }, ...content, h("div", { class: "actions" }, button("Close", () => dialog.close()))));
}

/**
 * Opens a form in a dialog, which closes once the action has succeeded.
 * @param {{title: string, submit: string, destroys?: boolean, onlyReads?: boolean, stops?: boolean}} options With `stops`, the user can stop a running action.
 * @param {Child[]} content
 * @param {(stop: AbortSignal) => Promise<unknown>} action
 */
export function ask({ title, submit, destroys, onlyReads, stops }, content, action) {
  return open(title, (dialog) => {
    /** @type {AbortController | undefined} */
    let running;
    const stop = () => running?.abort(new Error("Stopped."));
    const cancel = button("Cancel", () => (running && stops ? stop() : dialog.close()));
    dialog.onclose = stop;
    // A change that has begun can't be cancelled. The handler returns nothing, because false would also keep the dialog open.
    dialog.oncancel = (event) => {
      if (running && !onlyReads) event.preventDefault();
      if (stops) stop();
    };
    const run = async () => {
      running = new AbortController();
      cancel.disabled = !onlyReads && !stops;
      if (stops) cancel.textContent = "Stop";
      try {
        await action(running.signal);
        dialog.close();
      } catch (error) {
        if (!dialog.open && error instanceof Error) toast(error.message);
        throw error;
      } finally {
        running = undefined;
        cancel.disabled = false;
        if (stops) cancel.textContent = "Close";
      }
    };
    dialog.classList.toggle("stops", Boolean(stops));
    return form(content, [cancel, h("button", { class: destroys ? "danger" : "primary" }, submit)], run);
  });
}

/**
 * Lets the user submit a dialog of `ask`, or not.
 * @param {HTMLDialogElement} dialog
 * @param {boolean} isAllowed
 */
export function allowSubmit(dialog, isAllowed) {
  dialog.querySelector("form > .actions > :last-child")?.toggleAttribute("disabled", !isAllowed);
}

/**
 * Asks for the name of what an action deletes.
 * @param {string} kind Such as "table".
 * @param {string} name
 * @param {Child[]} warning
 * @param {() => Promise<unknown>} action
 */
export function askToDelete(kind, name, warning, action) {
  const typed = input({ required: true });
  const content = [...warning, field(`Type ${name} to confirm`, typed)];
  ask({ title: `Delete ${kind} ${name}?`, submit: `Delete ${kind}`, destroys: true }, content, async () => {
    if (typed.value.trim() !== name) throw new Error(`That is not the ${kind}'s name. Nothing was deleted.`);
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
