// The map of a table's shards by nodes.

import { button, h, loading, patch, scrolling } from "../dom.js";
import { compare, count, number } from "../format.js";

/** @typedef {import("../api.js").Shard} Shard */
/** @typedef {import("../api.js").Placement} Placement */

const PAGE = 32;
/** A busy follower is always some entries behind. This many count as lag. */
const LAG = 100;
/** The sign and the meaning of each kind of cell. */
const KINDS = {
  leader: ["★", "leader"],
  follower: ["●", "follower"],
  lagging: ["◔", "lagging"],
  candidate: ["?", "candidate"],
  incoming: ["↓", "moving here"],
  leaving: ["↑", "moving away"],
  missing: ["✕", "down or missing"],
};

/**
 * What a node is for a shard.
 * @param {Shard} shard
 * @param {string} node
 * @returns {{kind: keyof typeof KINDS, text: string} | undefined}
 */
function roleOf(shard, node) {
  const replica = shard.replicas.find((it) => it.node === node);
  if (node === shard.incoming) return { kind: "incoming", text: "getting a new replica" };
  if (!replica) return undefined;
  const { state, detail } = replica;
  if (!["leader", "follower", "behind", "candidate"].includes(state)) return { kind: "missing", text: detail ? `${state}: ${detail}` : state };
  if (node === shard.leaving) return { kind: "leaving", text: `${state}, moving away` };
  if (node === shard.leader) return { kind: "leader", text: "leader" };
  if (state === "candidate") return { kind: "candidate", text: state };
  const lag = Math.max(...shard.replicas.map((it) => it.applied_index)) - replica.applied_index;
  return state === "behind" || lag >= LAG ? { kind: "lagging", text: `follower, lag ${number(lag)}` } : { kind: "follower", text: "follower" };
}

/** @param {Shard} shard */
function nodesOf(shard) {
  return [...new Set([...shard.replicas.map((it) => it.node), ...(shard.incoming ? [shard.incoming] : [])])];
}

/**
 * @param {Shard} shard
 * @param {string} node
 */
function isWell(shard, node) {
  return ["leader", "follower"].includes(roleOf(shard, node)?.kind ?? "");
}

/** @param {Shard} shard */
function isCalm(shard) {
  return shard.leader !== null && !splitOf(shard) && nodesOf(shard).every((node) => isWell(shard, node));
}

/**
 * Whether a shard splits, or should and can't.
 * @param {Shard} shard
 * @returns {{kind: string, text: string} | undefined}
 */
function splitOf(shard) {
  if (shard.splitting) return { kind: "splitting", text: "Splitting" };
  return shard.split_obstacle ? { kind: "oversized", text: `Too large, and can't split: ${shard.split_obstacle}` } : undefined;
}

/**
 * @param {Shard[]} shards
 * @param {Map<string, string>} addresses Of nodes, by id.
 */
function grid(shards, addresses) {
  const label = (/** @type {string} */ node) => addresses.get(node) || node;
  const nodes = new Set(shards.flatMap(nodesOf));
  const rows = [...nodes].sort((a, b) => compare(label(a), label(b))).map((node) => {
    const cells = shards.map((shard) => {
      const role = roleOf(shard, node);
      if (!role) return h("td");
      const text = `Shard ${shard.index} on ${label(node)}: ${role.text}`;
      return h("td", {}, h("span", { class: `cell ${role.kind}`, role: "img", "aria-label": text }, KINDS[role.kind][0]));
    });
    return h("tr", {}, h("th", { scope: "row" }, label(node)), cells);
  });
  const head = shards.map((shard) => h("th", { scope: "col", class: shard.leader ? (splitOf(shard)?.kind ?? "") : "leaderless" }, shard.index));
  return h("table", { class: "map" }, h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Node \\ shard"), head)), h("tbody", {}, rows));
}

/**
 * The details of splits, of missing leaders, and of the cells that are not well.
 * @param {Shard[]} shards
 * @param {Map<string, string>} addresses
 */
function remarks(shards, addresses) {
  /** @type {Map<string, number[]>} */
  const found = new Map();
  for (const shard of shards) {
    const unwell = nodesOf(shard).filter((node) => !isWell(shard, node));
    const texts = unwell.map((node) => `${addresses.get(node) || node}: ${roleOf(shard, node)?.text}`);
    for (const text of texts.concat(shard.leader ? [] : "No leader", splitOf(shard)?.text ?? [])) {
      found.set(text, [...(found.get(text) ?? []), shard.index]);
    }
  }
  const lines = [...found].map(([text, numbers]) => h("li", {}, `${text} (${numbers.length > 1 ? "shards" : "shard"} ${numbers.join(", ")})`));
  return lines.length > 0 && h("ul", { class: "hint remarks", tabindex: 0, "aria-label": "Remarks on shards" }, lines);
}

/** Shows a page of shards at a time, because a table can have thousands. */
export class ShardMap {
  element = h("div", { class: "stack live" }, loading("the shards"));
  #onlyUnwell = h("input", { type: "checkbox", onchange: () => this.#move(0) });
  controls = h("label", { class: "check" }, this.#onlyUnwell, "Only shards that need attention");
  #position = 0;
  /** @type {Placement | undefined} */
  #placement;

  /** @param {number} position */
  #move(position) {
    this.#position = position;
    if (this.#placement) this.show(this.#placement);
  }

  /** @param {Placement} placement */
  show(placement) {
    this.#placement = placement;
    const all = placement.shards;
    const chosen = this.#onlyUnwell.checked ? all.filter((shard) => !isCalm(shard)) : all;
    const position = (this.#position = this.#position < chosen.length ? this.#position : 0);
    const addresses = new Map(all.flatMap((shard) => shard.replicas.map((it) => [it.node, it.address])));
    const [leaderless, moving] = [all.filter((shard) => !shard.leader).length, all.filter((shard) => shard.incoming).length];
    const [splitting, oversized] = [all.filter((shard) => shard.splitting).length, all.filter((shard) => shard.split_obstacle).length];
    const summary = [
      `${count(all.length, "shard")} with ${count(placement.replicas, "replica")} each.`,
      leaderless > 0 ? `Without a leader: ${number(leaderless)}.` : "Every shard has a leader.",
      moving > 0 ? `Moves in progress: ${number(moving)}.` : "",
      splitting > 0 ? `Splits in progress: ${number(splitting)}.` : "",
      oversized > 0 ? `Too large: ${number(oversized)}.` : "",
      placement.outdated ?? "",
    ];
    const legend = Object.entries(KINDS).map(([kind, [sign, meaning]]) => h("li", {}, h("span", { class: `cell ${kind}` }, sign), meaning));
    const pager = [
      button("Previous", () => this.#move(position - PAGE), { class: "small", disabled: position === 0 }),
      button("Next", () => this.#move(position + PAGE), { class: "small", disabled: position + PAGE >= chosen.length }),
    ];
    patch(
      this.element,
      h("p", { role: "status" }, summary.filter(Boolean).join(" ")),
      chosen.length > 0
        ? scrolling("Shards by nodes", grid(chosen.slice(position, position + PAGE), addresses))
        : h("p", { class: "hint" }, "No shard needs attention."),
      h("div", { class: "heading" }, h("ul", { class: "signs", "aria-hidden": "true" }, legend), chosen.length > PAGE && h("div", { class: "actions" }, pager)),
      remarks(chosen.slice(position, position + PAGE), addresses),
    );
  }
}
