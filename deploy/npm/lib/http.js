// Sends JSON to the server. It uses a bare socket, because tests mock `fetch` and `node:http`, or give them a proxy.
"use strict";

// jsdom replaces the global one.
const { URL } = require("node:url");
const { connect } = require("./host.js");

/**
 * @param {string} endpoint
 * @param {string} path
 * @param {unknown} request
 * @param {Record<string, string>} headers
 * @param {number} timeout Milliseconds.
 * @returns {Promise<{status: number, answer: any}>} `answer` is undefined if the body is not JSON.
 */
function post(endpoint, path, request, headers, timeout) {
  const url = new URL(endpoint);
  const host = url.hostname.replace(/^\[|\]$/g, "");
  // With ASCII alone, the length in characters is that in bytes.
  const escape = (/** @type {string} */ it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`;
  const body = JSON.stringify(request).replace(/[\u0080-\uffff]/g, escape);
  const lines = Object.entries({ ...headers, Host: url.host, "Content-Length": body.length });
  return new Promise((resolve, reject) => {
    const socket =
      url.protocol === "https:"
        ? require("node:tls").connect({ host, port: Number(url.port || 443) })
        : connect(Number(url.port || 80), host);
    let received = "";
    socket.setEncoding("utf8").on("data", (text) => (received += text));
    socket.setTimeout(timeout, () => socket.destroy(new Error(`${timeout / 1000} s have passed`)));
    socket.on("error", reject).on("end", () => {
      const head = /^HTTP\/\S+ (\d+)[^]*?\r\n\r\n/.exec(received);
      if (head) resolve({ status: Number(head[1]), answer: parse(received.slice(head[0].length)) });
      else reject(new Error("the connection was closed"));
    });
    // An answer in HTTP/1.0 has no chunks, and ends with the connection.
    socket.write(`POST ${path} HTTP/1.0\r\n${lines.map((it) => `${it.join(": ")}\r\n`).join("")}\r\n${body}`);
  });
}

/** @param {string} text */
function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

module.exports = { post };
