// Builds elements. Strings always become text nodes, so nothing from the database is ever read as markup.

/** @typedef {Node | string | number | false | null | undefined} Leaf */
/** @typedef {Leaf | Leaf[]} Child */
/** @typedef {Record<string, string | number | boolean | undefined | ((event: any) => unknown)>} Attributes */

/** @param {Child[]} children */
function nodes(children) {
  const given = children.flat().filter((child) => child !== false && child !== null && child !== undefined);
  return given.map((child) => (child instanceof Node ? child : document.createTextNode(String(child))));
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes A function is a handler, such as `onclick`.
 * @param {Child[]} children
 */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Object.assign(element, { [name]: value });
    else if (value !== undefined && value !== false) element.setAttribute(name, value === true ? "" : String(value));
  }
  for (const child of nodes(children)) element.append(child);
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes} [attributes]
 * @param {...Child} children
 */
export function h(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/**
 * @param {string} tag
 * @param {Attributes} attributes
 * @param {...Child} children
 */
export function svg(tag, attributes, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/**
 * Replaces an element's children.
 * @param {Element} parent
 * @param {...Child} children
 */
export function show(parent, ...children) {
  parent.replaceChildren();
  fill(parent, {}, children);
}

/**
 * Like `show`, but changes only what differs. So live content keeps its focus, selection and scrolling.
 * It is not for fields, whose values it ignores.
 * @param {Element} parent
 * @param {...Child} children
 */
export function patch(parent, ...children) {
  const wanted = nodes(children);
  const present = [...parent.childNodes];
  wanted.forEach((next, position) => {
    const old = present[position];
    if (!old) parent.append(next);
    else if (old.nodeName !== next.nodeName) old.replaceWith(next);
    else if (old instanceof Element && next instanceof Element) patchElement(old, next);
    else if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
  });
  for (const old of present.slice(wanted.length)) old.remove();
}

/**
 * @param {Element} old
 * @param {Element} next
 */
function patchElement(old, next) {
  // The user decides whether it is open.
  if (old instanceof HTMLDetailsElement) next.toggleAttribute("open", old.open);
  for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  if (old instanceof HTMLElement && next instanceof HTMLElement) old.onclick = next.onclick;
  patch(old, [...next.childNodes]);
}

/**
 * Gives a list these rows. Those that it has stay in place, so they keep their focus and selection.
 * @param {HTMLElement} list
 * @param {Element[]} rows
 */
export function arrange(list, rows) {
  for (const old of [...list.children]) if (!rows.includes(old)) old.remove();
  rows.forEach((row, position) => list.children[position] === row || list.insertBefore(row, list.children[position] ?? null));
}

/**
 * @param {string} text
 * @param {() => unknown} onclick
 * @param {Attributes} [attributes]
 */
export function button(text, onclick, attributes = {}) {
  return h("button", { type: "button", onclick, ...attributes }, text);
}

/**
 * A text of the router, which has its commands between backticks.
 * @param {string} text
 */
export function withCommands(text) {
  return text.split("`").map((part, index) => (index % 2 === 1 ? h("code", {}, part) : part));
}

/** @param {Attributes} [attributes] */
export function input(attributes = {}) {
  return h("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
}

/**
 * @param {string} text
 * @param {Attributes} [attributes]
 */
export function textarea(text, attributes = {}) {
  return h("textarea", { autocapitalize: "off", spellcheck: "false", ...attributes }, text);
}

/**
 * @param {[string, string][]} options Values and their texts.
 * @param {string | null} [chosen]
 * @param {Attributes} [attributes]
 */
export function select(options, chosen, attributes = {}) {
  const option = (/** @type {[string, string]} */ [value, text]) => h("option", { value, selected: value === chosen }, text);
  return h("select", attributes, options.map(option));
}

/**
 * A control with its label.
 * @param {string} label
 * @param {HTMLElement} control
 */
export function field(label, control) {
  return h("label", { class: "field" }, h("span", {}, label), control);
}

/**
 * A check box with its label.
 * @param {Child} label
 * @param {Attributes} [attributes]
 */
export function checkbox(label, attributes = {}) {
  const box = input({ type: "checkbox", ...attributes });
  return { box, element: h("label", { class: "option" }, box, label) };
}

/**
 * @param {string} title
 * @param {Child} actions
 * @param {...Child} content
 */
export function card(title, actions, ...content) {
  const header = h("div", { class: "heading" }, h("h2", {}, title), h("div", { class: "actions" }, actions));
  return h("section", { class: "card" }, header, ...content);
}

/**
 * A table that scrolls sideways if it must. The first cell of a row names it.
 * On a small screen, the style sheet makes each row a block, in which the cells have their own labels.
 * @param {string} label
 * @param {(string | {number: string})[]} columns
 * @param {Child[][]} rows
 */
export function dataTable(label, columns, rows) {
  const align = (/** @type {number} */ column) => (typeof columns[column] === "string" ? undefined : "number");
  const titles = columns.map((it) => (typeof it === "string" ? it : it.number));
  const head = titles.map((title, column) => h("th", { scope: "col", class: align(column) }, title));
  const cell = (/** @type {Child} */ content, /** @type {number} */ column) =>
    column === 0 ? h("th", { scope: "row" }, content) : h("td", { class: align(column), "data-label": titles[column] }, content);
  const body = rows.map((row) => h("tr", {}, row.map(cell)));
  return scrolling(label, h("table", { class: "data" }, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)));
}

/**
 * @param {string} label
 * @param {HTMLElement} content
 */
export function scrolling(label, content) {
  return h("div", { class: "scrolling", role: "region", "aria-label": label, tabindex: 0 }, content);
}

/**
 * A line that opens to show more, which is built only then. It is not for `patch`.
 * @param {Child} summary
 * @param {() => Child} content
 * @param {Attributes} [attributes]
 */
export function disclosure(summary, content, attributes = {}) {
  const element = h("details", attributes, h("summary", {}, summary));
  element.addEventListener("toggle", () => fill(element, {}, [content()]), { once: true });
  return element;
}

/**
 * Explains a view's terms to those who ask.
 * @param {[string, string][]} terms Each with its meaning.
 */
export function glossary(terms) {
  const entries = terms.map(([term, meaning]) => h("div", {}, h("dt", {}, term), h("dd", {}, meaning)));
  return h("details", { class: "glossary" }, h("summary", {}, "What the figures mean"), h("dl", { class: "facts" }, entries));
}

/**
 * @param {string} text
 * @param {"good" | "warning" | "bad" | "first"} tone
 */
export function badge(text, tone) {
  return h("span", { class: `badge ${tone}` }, text);
}

/**
 * Says that there is nothing to show, and what to do.
 * @param {string} title
 * @param {...Child} advice
 */
export function empty(title, ...advice) {
  return h("div", { class: "empty" }, h("strong", {}, title), h("p", {}, ...advice));
}

/** @param {string} what */
export function loading(what) {
  return h("p", { class: "loading", role: "status" }, `Loading ${what}…`);
}

/** @param {unknown} error */
export function failed(error) {
  const message = error instanceof Error ? error.message : String(error);
  const isDenied = error instanceof Error && "reason" in error && error.reason === "PERMISSION_DENIED";
  const isStandby = isDenied && "details" in error && "standby" in Object(error.details);
  const advice = isDenied && !isStandby && h("p", {}, "Your access key does not allow this. Sign in with one that has the right.");
  return h("div", { class: "notice bad", role: "alert" }, h("p", {}, message.charAt(0).toUpperCase(), message.slice(1)), advice);
}

/**
 * Removes a row of a form, and passes the focus to the button that follows it.
 * @param {Element} row
 */
export function removeRow(row) {
  const buttons = [...(row.closest("form")?.querySelectorAll("button") ?? [])];
  buttons[buttons.findLastIndex((it) => row.contains(it)) + 1]?.focus();
  row.remove();
}
