// Runs the steps of a test in Chromium, and does what a user does on its page.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { chromium } = require("playwright-core");

const MARKUP = "<img src=x onerror=alert(1)><b>bold</b>";
const DIGITS = "12345678901234567890123456789012345678";
const secretOf = (id) => `the ${id}'s long secret`;

let page;
const click = (name) => page.getByRole("button", { name, exact: true }).last().click();
// For a button that moves while the cards above it load.
const press = (name) => page.getByRole("button", { name, exact: true }).first().press("Enter");
const follow = (name) => page.getByRole("link", { name, exact: true }).click();
const fill = (label, text) => page.getByLabel(label, { exact: true }).fill(text);
const see = (text) => page.getByText(text).first().waitFor();
const open = (hash) => page.evaluate((hash) => void (location.hash = hash), hash);
const signOut = () => Promise.all([page.waitForEvent("load"), click("Sign out")]);

async function signIn(id, secret = secretOf(id)) {
  await fill("Key id", id);
  await fill("Secret", secret);
  await page.keyboard.press("Enter");
}

async function runSteps(steps, opened) {
  const executablePath = execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"] });
  const mistakes = [];
  try {
    page = await (await browser.newContext({ permissions: ["clipboard-read", "clipboard-write"], timezoneId: "Asia/Kolkata" })).newPage();
    page.on("pageerror", (error) => mistakes.push(error.stack));
    page.on("console", (message) => message.text().includes("Content Security") && mistakes.push(message.text()));
    opened(page);
    for (const step of steps) {
      console.log(`${Math.round(performance.now())} ms: ${step.name}`);
      await step();
      assert.deepEqual(mistakes, []);
    }
  } catch (error) {
    console.log(mistakes, (await page?.locator("body").innerText())?.slice(0, 3000));
    throw error;
  } finally {
    await browser.close();
  }
}

/** `opened` gets the page before the first step. */
function run(steps, opened) {
  runSteps(steps, opened).catch((error) => {
    console.error(error);
    process.exit(1);
  });
}

module.exports = { MARKUP, DIGITS, secretOf, click, press, follow, fill, see, open, signIn, signOut, run };
