// The cluster's health, its load and its nodes.

import { about, call } from "../api.js";
import { chart } from "../chart.js";
import { disturbances, readControls } from "../controls.js";
import { ask, toast } from "../dialogs.js";
import { badge, button, empty, h, loading, patch } from "../dom.js";
import { bytes, compare, count, number } from "../format.js";
import { switcher } from "../items/grid.js";
import { SPANS, sample } from "../metrics.js";
import { storageFigures } from "../storage.js";
import { triggerList } from "../tables/triggers.js";
import { homeSection, lostZones, zoneSection, zookeeperSection } from "../zones.js";

/** @typedef {import("../api.js").Status} Status */
/** @typedef {import("../api.js").DataNode} DataNode */
/** @typedef {import("../controls.js").Controls} Controls */
/** @typedef {{tone: "good" | "warning" | "bad", what: string, advice: string}} Finding */

/** The most lines below the verdict. */
const MOST_REMARKS = 8;

let span = "1 hour";

/** @param {DataNode} node */
function isUp(node) {
  return node.live && node.reachable;
}

/** @type {(a: {address: string}, b: {address: string}) => number} */
const byAddress = (a, b) => compare(a.address, b.address);

/** @param {string[]} names */
function some(names) {
  return names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "");
}

/**
 * What is wrong and what to do, the worst first. If nothing is, one finding says so.
 * @param {Status} status
 * @param {Controls} [controls]
 * @returns {Finding[]}
 */
function findings(status, controls) {
  /** @type {Finding[]} */
  const found = [];
  /** @type {(tone: Finding["tone"], what: string, advice: string) => void} */
  const add = (tone, what, advice) => void found.push({ tone, what, advice });
  const down = status.nodes.filter((node) => !isUp(node)).map((node) => node.address);
  if (status.problems.length > 0) {
    const tables = some([...new Set(status.problems.map((problem) => problem.table))]);
    const advice = down.length > 0 ? `Start ${some(down)} again.` : `${status.problems[0].detail}.`;
    add("bad", `${count(status.problems.length, "shard")} of ${tables} can't serve.`, advice);
  }
  if (status.outdated) add("bad", "ZooKeeper can't be reached.", `Check its servers. ${status.outdated}`);
  if (status.nodes.length === 0) add("bad", "The cluster has no data node.", "Start one with minidynamo server.");
  const lost = lostZones(status);
  if (lost.length > 0) {
    const what = lost.length === 1 ? `Zone ${lost[0]} is lost.` : `Zones ${some(lost)} are lost.`;
    add("warning", what, `No node answers from there: check the network.${status.problems.length > 0 ? "" : " Every shard still serves."}`);
  }
  if (down.length > 0) {
    const what = `${down.length} of ${count(status.nodes.length, "data node")} ${down.length === 1 ? "is" : "are"} down.`;
    add("warning", what, `Start ${some(down)} again, or run minidynamo forget-node for a node that is gone for good.`);
  }
  for (const node of status.nodes) if (node.trouble) add("warning", `Data node ${node.address} is in trouble:`, node.trouble);
  for (const it of status.routers) if (it.trouble) add("warning", `Router ${it.address} is in trouble:`, it.trouble);
  for (const it of status.backups ?? []) if (it.trouble) add("warning", `Backups of ${it.table} are held up:`, it.trouble);
  if (status.under_replicated_shards > 0) {
    const advice = "The cluster replaces lost replicas if another node has room.";
    add("warning", `Too few replicas: ${count(status.under_replicated_shards, "shard")}.`, advice);
  }
  if (status.quarantined_replicas > 0) {
    add("warning", `In quarantine: ${count(status.quarantined_replicas, "replica")}.`, "Check that ZooKeeper has not lost data.");
  }
  if (status.behind_replicas > 0) {
    add("warning", `Catching up: ${count(status.behind_replicas, "replica")}.`, "If that lasts, check the nodes' disks and network.");
  }
  const failing = (status.triggers ?? []).filter((it) => it.enabled && it.failing).map((it) => it.function);
  if (failing.length > 0) {
    add("warning", `Failing: ${count(failing.length, "trigger")}.`, `See the last error of ${some([...new Set(failing)])} below.`);
  }
  if (controls) for (const [what, advice] of disturbances(controls)) add("warning", what, advice);
  if (found.length === 0 && status.notices) add("warning", "Every shard serves.", "Please note:");
  if (found.length === 0) {
    add("good", "All is well.", `${count(status.shards, "shard")} on ${count(status.nodes.length, "data node")}.`);
  }
  return found;
}

/**
 * @param {Status} status
 * @param {Controls} [controls]
 */
function verdict(status, controls) {
  const [worst, ...others] = findings(status, controls);
  const remarks = [...others.map((it) => `${it.what} ${it.advice}`), ...(status.notices ?? [])];
  const hidden = remarks.splice(MOST_REMARKS).length;
  if (hidden > 0) remarks.push(`minidynamo status shows ${hidden} more.`);
  return h(
    "div",
    { class: `notice verdict ${worst.tone}` },
    h("p", { role: "status" }, h("strong", {}, worst.what), ` ${worst.advice}`),
    remarks.length > 0 && h("ul", {}, remarks.map((remark) => h("li", {}, remark))),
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
function diskUse(node) {
  if (!node.storage) return h("p", { class: "hint storage" }, `Disk and cache: ${node.reachable ? "not reported" : "not known"}`);
  const figures = storageFigures(node.storage).map(([name, value, title]) => h("div", { title }, h("dt", {}, name), h("dd", {}, value)));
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
  const [errors, chartErrors, nodes] = [h("div"), h("div"), h("div", { class: "stack" })];
  const health = h("div", { class: "live" }, loading("the cluster's status"));
  const charts = h("div", { class: "charts live" });
  const cluster = h("span", { class: "hint" });
  const spans = switcher("Time in the charts", Object.keys(SPANS), span, (choice) => {
    span = choice;
    redraw();
  });
  page.title("Overview", cluster, spans);
  page.root.append(h("div", { class: "stack" }, errors, health), h("div", { class: "stack" }, chartErrors, charts), nodes);
  const refresh = page.poll(errors, async () => {
    /** @type {Status} */
    const status = await call("status").catch((error) => {
      nodes.classList.add("outdated");
      throw error;
    });
    nodes.classList.remove("outdated");
    const tiles = status.nodes.toSorted(byAddress).map((node) => tile(node, status.nodes.length === 1, refresh));
    const routers = status.routers.toSorted(byAddress).map((it) => h("li", {}, it.address, it.controller && h("span", { class: "hint" }, " controller")));
    patch(cluster, "cluster ", h("code", {}, status.cluster_id), status.revoked_keys ? ` · ${count(status.revoked_keys, "revoked key")}` : "");
    patch(health, verdict(status, await readControls()));
    patch(
      nodes,
      zoneSection(status),
      h("h2", {}, "Data nodes"),
      tiles.length > 0 ? h("ul", { class: "tiles" }, tiles) : empty("No data nodes", "Start one with minidynamo server."),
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
