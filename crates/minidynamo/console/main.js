// Starts the console, and shows the view that the address names.

import { about, keyHolder, may, needsKey, signOut } from "./api.js";
import { contact, routerAnswers, watchRouter } from "./contact.js";
import { controlsBanner, hasControls } from "./controls.js";
import { ask } from "./dialogs.js";
import { badge, empty, failed, h, show } from "./dom.js";
import { sentence } from "./format.js";
import { itemView } from "./items/editor.js";
import { Page } from "./page.js";
import { backupsView } from "./views/backups.js";
import { callsView } from "./views/calls.js";
import { changesView } from "./views/changes.js";
import { itemsView } from "./views/items.js";
import { loginDialog, loginView } from "./views/login.js";
import { overview } from "./views/overview.js";
import { partiqlView } from "./views/partiql.js";
import { similarView } from "./views/similar.js";
import { streamView } from "./views/stream.js";
import { tableView } from "./views/table.js";
import { tablesView } from "./views/tables.js";
import { topView } from "./views/top.js";

/** @type {[RegExp, (page: Page, table: string) => unknown][]} */
const VIEWS = [
  [/^\/?$/, overview],
  [/^\/top$/, topView],
  [/^\/calls$/, (page) => (about.controls ? callsView(page) : noCalls(page))],
  [/^\/tables$/, tablesView],
  [/^\/tables\/([\w.-]+)$/, tableView],
  [/^\/tables\/([\w.-]+)\/items$/, itemsView],
  [/^\/tables\/([\w.-]+)\/item$/, itemView],
  [/^\/tables\/([\w.-]+)\/similar$/, similarView],
  [/^\/tables\/([\w.-]+)\/changes$/, changesView],
  [/^\/tables\/([\w.-]+)\/stream$/, streamView],
  [/^\/partiql$/, partiqlView],
  [/^\/backups$/, backupsView],
];

/** @param {string} selector */
function find(selector) {
  return /** @type {HTMLElement} */ (document.querySelector(selector));
}

const main = find("main");
/** It is closed until the router has told its settings. */
let page = new Page(new URLSearchParams());
page.close();

/** @param {Page} page */
function notFound(page) {
  page.title("No such page");
  page.root.append(empty("This address names no view.", h("a", { href: "#/" }, may("operator") ? "Go to the overview" : "Go to the tables")));
}

/** @param {Page} page */
function noCalls(page) {
  page.title("Calls");
  page.root.append(empty("This server records no calls", "Start it as minidynamo local, or as minidynamo dev --controls."));
}

/** Shows what depends on the key and on the router's settings. */
function showFrame() {
  const holder = keyHolder();
  show(find("footer"), `Version ${about.version}`);
  find("#sections").hidden = needsKey();
  find("#sign-out").hidden = find("#holder").hidden = !holder;
  show(find("#holder"), holder && [h("span", {}, holder.id), badge(holder.policies ? "policies" : holder.right, "first")]);
  find('#sections [href="#/"]').hidden = !may("operator");
  find('#sections [href="#/calls"]').hidden = !hasControls();
}

async function route() {
  if (!may("operator") && /^#?\/?(\?|$)/.test(location.hash)) history.replaceState(null, "", "#/tables");
  const [, path, query] = /^#?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  page.close();
  const current = (page = new Page(new URLSearchParams(query)));
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  showFrame();
  for (const link of find("#sections").querySelectorAll("a")) {
    link.ariaCurrent = link.hash === `#/${path.split("/")[1] ?? ""}` ? "page" : null;
  }
  show(main, controlsBanner(current), current.root);
  main.focus({ preventScroll: true });
  scrollTo(0, 0);
  const [pattern, view] = VIEWS.find(([pattern]) => pattern.test(path)) ?? [/^/, notFound];
  try {
    await (needsKey() ? loginView(current, route) : view(current, pattern.exec(path)?.[1] ?? ""));
  } catch (error) {
    for (const unfinished of current.root.querySelectorAll(".loading")) unfinished.remove();
    current.isIncomplete = true;
    if (await routerAnswers()) current.root.append(failed(error));
  }
}

/**
 * Asks first if the view has edits that are not saved.
 * @param {() => unknown} proceed Leaves the view.
 */
function confirmLeaving(proceed) {
  const edited = page;
  if (!edited.hasEdits()) return void proceed();
  document.querySelector("#leaving")?.remove();
  const warning = h("p", {}, "You have not saved this item. Choose Cancel to keep editing it.");
  const dialog = ask({ title: "Discard your changes?", submit: "Discard", destroys: true }, [warning], async () => void proceed());
  dialog.id = "leaving";
  // The browser has changed the address before the question.
  dialog.addEventListener("close", () => {
    if (edited.isOpen && location.hash !== edited.hash) history.pushState(null, "", edited.hash);
  });
}

function leave() {
  // The view may need the key to end its work in the cluster.
  page.close();
  signOut();
  // The history of statements may contain data.
  sessionStorage.clear();
  void route();
  // The next user must not get the address, or what the views remember.
  location.replace(location.pathname);
}

/** Loads the view again for other settings or another key, unless that would lose the user's work. */
function adapt() {
  if (page.isInUse) showFrame();
  else void route();
}

/**
 * Hides the view behind the form for signing in. The view keeps its edits and dialogs.
 * @param {string} reason
 */
function askForKey(reason) {
  const former = keyHolder()?.id;
  signOut();
  const proceed = () => {
    if (keyHolder()?.id !== former) sessionStorage.clear();
    adapt();
    contact.dispatchEvent(new Event("resumed"));
  };
  loginDialog(page, reason, proceed, () => confirmLeaving(leave));
}

function followSettings() {
  const hasView = page.isOpen && !page.root.matches(".login");
  const dialog = /** @type {HTMLDialogElement | null} */ (document.querySelector("#login"));
  if (!about.keys) signOut();
  if (!hasView) void route();
  else if (!dialog && needsKey()) askForKey("The router now demands an access key.");
  else if (!dialog) adapt();
  else if (!needsKey()) dialog.close();
}

function offerThemes() {
  const choice = /** @type {HTMLSelectElement} */ (find("#theme"));
  document.documentElement.dataset.theme = choice.value = localStorage.getItem("theme") ?? "";
  choice.onchange = () => localStorage.setItem("theme", (document.documentElement.dataset.theme = choice.value));
}

offerThemes();
find("#skip").onclick = () => main.focus();
find("#sign-out").onclick = () => confirmLeaving(leave);
addEventListener("beforeunload", (event) => {
  if (page.hasEdits() || document.querySelector('.stops [aria-busy="true"]')) event.preventDefault();
});
addEventListener("hashchange", () => page.isOpen && confirmLeaving(route));
addEventListener("keyrefused", (event) => {
  askForKey(`The router no longer accepts the key ${keyHolder()?.id}. ${sentence(/** @type {CustomEvent} */ (event).detail)}`);
});
contact.addEventListener("changed", followSettings);
contact.addEventListener("resumed", () => page.isIncomplete && !needsKey() && adapt());
void watchRouter();
