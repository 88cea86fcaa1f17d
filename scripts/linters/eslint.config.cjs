// scripts/lint installs these packages, and sets NODE_PATH to their folder.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  {
    languageOptions: { globals: globals.node },
    rules: { eqeqeq: "error", "no-var": "error", "prefer-const": "error" },
  },
  { files: ["**/*.js"], languageOptions: { sourceType: "commonjs" } },
  { files: ["**/tests/**", "**/*.test.*"], languageOptions: { globals: globals.jest } },
  { files: ["**/console/**"], languageOptions: { globals: globals.browser } },
  { files: ["**/console/**/*.js"], languageOptions: { sourceType: "module" } },
];
