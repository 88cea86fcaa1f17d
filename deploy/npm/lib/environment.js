// The variables for the server and for its clients. The Python module has the same rules.
"use strict";

const REGION = "local";
const KEY = "any";
/** These would replace the keys, or add a real account to them. */
const ACCOUNT = [
  "AWS_PROFILE",
  "AWS_DEFAULT_PROFILE",
  "AWS_SESSION_TOKEN",
  "AWS_SECURITY_TOKEN",
  "AWS_CREDENTIAL_EXPIRATION",
  "AWS_ACCOUNT_ID",
];

/**
 * Changes `env` so that SDKs use the server, whatever ~/.aws says. Returns `env`.
 * @param {NodeJS.ProcessEnv} env
 * @param {string} endpoint
 */
function redirect(env, endpoint) {
  for (const name of ACCOUNT) delete env[name];
  return Object.assign(env, {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ENDPOINT_URL_DYNAMODB: endpoint,
    AWS_ENDPOINT_URL_DYNAMODB_STREAMS: endpoint,
    AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: "false",
    AWS_USE_FIPS_ENDPOINT: "false",
    AWS_USE_DUALSTACK_ENDPOINT: "false",
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_REGION: REGION,
    AWS_DEFAULT_REGION: REGION,
    AWS_ACCESS_KEY_ID: KEY,
    AWS_SECRET_ACCESS_KEY: KEY,
  });
}

/** Leaves out the settings for a real cluster, such as its backup store. */
function serverEnvironment() {
  const kept = Object.entries(process.env).filter(([name]) => !/^MINIDYNAMO_(?!LOG_LEVEL$)/.test(name));
  return { ...Object.fromEntries(kept), MINIDYNAMO_PARENT_PID: String(process.pid) };
}

module.exports = { REGION, KEY, redirect, serverEnvironment };
