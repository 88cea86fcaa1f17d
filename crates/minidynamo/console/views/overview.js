// The cluster's health, its load and its nodes.

import { about, call } from "../api.js";
import { chart } from "../chart.js";
import { disturbances, readControls } from "../controls.js";
import { ask, toast } from "../dialogs.js";
import { badge, button, empty, glossary, h, loading, patch, withCommands } from "../dom.js";
import { bytes, compare, count, number } from "../format.js";
import { switcher } from "../items/grid.js";
import { ERROR_TERMS, SPANS, sample } from "../metrics.js";
import { STORAGE_FIGURES } from "../storage.js";
import { triggerList } from "../tables/triggers.js";
import { homeSection, zoneSection, zookeeperSection } from "../zones.js";

/** @typedef {import("../api.js").Status} Status */
/** @typedef {import("../api.js").DataNode} DataNode */
/** @typedef {import("../controls.js").Controls} Controls */
/** @typedef {import("../api.js").Problem} Problem */

/** The most lines below a problem. */
const MOST_DETAILS = 8;
const TONES = { critical: "bad", warning: "warning", info: "warning" };

let span = "1 hour";

/** @param {DataNode} node */
function isUp(node) {
  return node.live && node.reachable;
}

/** @type {(a: {address: string}, b: {address: string}) => number} */
const byAddress = (a, b) => compare(a.address, b.address);

/**
 * The status's own list of problems, the worst first, with the effects of the controls for tests. The console judges nothing itself.
 * @param {Status} status
 * @param {Controls} [controls]
 * @returns {Problem[]}
 */
function problems({ diagnosis }, controls) {
  /** @type {Problem[]} */
  const provoked = (controls ? disturbances(controls) : []).map(([summary, advice]) => ({ severity: "warning", summary, advice, details: [] }));
  const notices = diagnosis.filter((it) => it.severity === "info");
  return [...diagnosis.filter((it) => !notices.includes(it)), ...provoked, ...notices];
}

/** @param {Problem} problem */
function problemLine({ severity, summary, advice }) {
  const sentence = summary[0].toUpperCase() + summary.slice(1) + (summary.endsWith(".") ? "" : ".");
  return [h("strong", { class: TONES[severity] }, sentence), " ", ...withCommands(advice)];
}

/** @param {Problem} problem */
function detailList({ details }) {
  const lines = details.slice(0, MOST_DETAILS);
  if (details.length > lines.length) lines.push(`minidynamo status shows ${details.length - lines.length} more.`);
  return lines.length > 0 && h("ul", { class: "details" }, lines.map((line) => h("li", {}, line)));
}

/**
 * @param {Status} status
 * @param {Controls} [controls]
 */
function verdict(status, controls) {
  const [worst, ...others] = problems(status, controls);
  if (!worst) {
    const size = ` ${count(status.shards, "shard")} on ${count(status.nodes.length, "data node")}.`;
    return h("div", { class: "notice verdict good" }, h("p", { role: "status" }, h("strong", {}, "All is well."), size));
  }
  return h(
    "div",
    { class: `notice verdict ${TONES[worst.severity]}` },
    h("p", { role: "status" }, problemLine(worst)),
    detailList(worst),
    others.length > 0 && h("ul", {}, others.map((it) => h("li", {}, problemLine(it), detailList(it)))),
  );
}

/** @param {DataNode} node */
function state(node) {
  if (!node.reachable) return badge(node.live ? "unreachable" : "down", "bad");
  if (!node.live) return badge("not in ZooKeeper", "bad");
  if (node.trouble) return badge("in trouble", "warning");
  if (node.draining) return badge("draining", "warning");
  return node.storage?.limits.length ? badge("limited by disk", "warning") : badge("up", "good");
}

/** @param {DataNode} node */
function diskUse({ storage, reachable }) {
  if (!storage) return h("p", { class: "hint storage" }, `Disk and cache: ${reachable ? "not reported" : "not known"}`);
  const figures = STORAGE_FIGURES.map(({ name, of }) => h("div", {}, h("dt", {}, name), h("dd", {}, of(storage))));
  return h("dl", { class: "figures storage" }, figures);
}

/**
 * @param {DataNode} node
 * @param {() => void} changed
 */
function drain(node, changed) {
  const [submit, effect] = node.draining
    ? ["Stop draining", "The node keeps its remaining replicas, and can get new ones."]
    : ["Drain", "Its replicas move to other nodes, and it gets no new ones. No data is lost, and you can undo it."];
  ask({ title: `${submit} ${node.address}?`, submit }, [h("p", {}, effect)], async () => {
    const { replicas } = await call("drain-node", { node: node.id, undo: Boolean(node.draining) });
    toast(`${node.address} ${node.draining ? "keeps" : "is giving up"} ${count(replicas, "replica")}.`);
    changed();
  });
}

/** @param {DataNode} node */
function askToStop(node) {
  const effect = "Checks that every shard and ZooKeeper keep a majority without this machine. It stops nothing.";
  ask({ title: `May ${node.address} stop?`, submit: "Check", onlyReads: true }, [h("p", {}, effect)], async () => {
    const { ok, reasons, warnings } = await call("ok-to-stop", { nodes: [node.id] });
    if (!ok) throw new Error(`Don't stop it now: ${reasons.join("; ")}.`);
    const warning = warnings.length ? ` Warning: ${warnings.join("; ")}.` : "";
    toast(`${node.address} may stop now.${warning}`);
  });
}

/**
 * @param {DataNode} node
 * @param {boolean} isAlone No other node could take its replicas.
 * @param {() => void} changed
 */
function tile(node, isAlone, changed) {
  const fact = (/** @type {string} */ name, /** @type {string} */ value) =>
    h("div", {}, h("dt", {}, name), h("dd", {}, node.reachable ? value : "?"));
  const { disk_size_bytes: size, disk_free_bytes: free = 0 } = node;
  const disk = size ? `Disk: ${bytes(free)} free of ${bytes(size)}` : "Disk: not known";
  const action = node.draining ? "Stop draining" : "Drain";
  return h(
    "li",
    { class: `card tile${isUp(node) ? "" : " down"}` },
    h("div", { class: "heading" }, h("h3", {}, node.address), state(node)),
    h(
      "div",
      { class: "heading" },
      h("p", { class: "hint" }, node.zone && `zone ${node.zone} · `, node.release && `${node.release} · `, h("code", {}, node.id)),
      !isAlone && button("May it stop?", () => askToStop(node), { class: "small", "aria-label": `May it stop? ${node.address}` }),
    ),
    h(
      "dl",
      { class: "figures" },
      fact("Replicas", number(node.replicas)),
      fact("Leaders", number(node.leaders)),
      fact("Data", bytes(node.bytes)),
    ),
    !about.in_memory && h("progress", { "aria-label": "Used disk space", max: size ?? 1, value: size ? size - free : 0, class: size && free < size / 10 ? "bad" : "" }),
    h(
      "div",
      { class: "heading" },
      h("span", { class: "hint" }, about.in_memory ? "In memory: the data ends with the process" : disk),
      (!isAlone || node.draining) && button(action, () => drain(node, changed), { class: "small", "aria-label": `${action} ${node.address}` }),
    ),
    !about.in_memory && diskUse(node),
  );
}

/** @param {import("../page.js").Page} page */
export function overview(page) {
  const [errors, chartErrors, nodes] = [h("div"), h("div"), h("div", { class: "stack live" })];
  const health = h("div", { class: "live" }, loading("the cluster's status"));
  const charts = h("div", { class: "charts live" });
  const cluster = h("span", { class: "hint" });
  const spans = switcher("Time in the charts", Object.keys(SPANS), span, (choice) => {
    span = choice;
    redraw();
  });
  page.title("Overview", cluster, spans);
  page.root.append(errors, health, h("div", { class: "stack" }, chartErrors, charts, glossary(ERROR_TERMS)), nodes);
  const refresh = page.poll(errors, async () => {
    /** @type {[Status, Controls | undefined]} */
    const [status, controls] = await Promise.all([call("status"), readControls()]);
    const tiles = status.nodes.toSorted(byAddress).map((node) => tile(node, status.nodes.length === 1, refresh));
    const routers = status.routers.toSorted(byAddress).map((it) => h("li", {}, it.address, it.controller && h("span", { class: "hint" }, " controller")));
    patch(cluster, "cluster ", h("code", {}, status.cluster_id), status.revoked_keys ? ` · ${count(status.revoked_keys, "revoked key")}` : "");
    patch(health, verdict(status, controls));
    patch(
      nodes,
      zoneSection(status),
      h("h2", {}, "Data nodes"),
      tiles.length > 0 ? h("ul", { class: "tiles" }, tiles) : empty("No data nodes", "Start one with minidynamo server."),
      !about.in_memory && tiles.length > 0 && glossary(STORAGE_FIGURES.map((it) => [it.name, it.meaning])),
      routers.length > 0 && [h("h2", {}, "Routers"), h("ul", { class: "chips" }, routers)],
      zookeeperSection(status),
      homeSection(status),
      status.triggers && [h("h2", {}, "Triggers"), h("div", { class: "card" }, triggerList(status.triggers, true))],
    );
    // The router's work for a status grows with the shards.
    return 1500 + status.shards / 2;
  });
  const redraw = page.poll(chartErrors, async () => {
    const all = await sample();
    const points = all.filter((point) => point.time >= all[all.length - 1].time - SPANS[span]);
    patch(
      charts,
      chart("Requests", "a second, at this router", points, [["reads", "first"], ["writes", "second"]]),
      chart("Latency", "in milliseconds", points, [["p50", "first"], ["p99", "second"]]),
      chart("Errors", "a second", points, [["failed", "bad"], ["refused", "warning"]]),
    );
    return 2000;
  });
}
