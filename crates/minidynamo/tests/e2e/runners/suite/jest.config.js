// check.py moves this folder beside the project, and adds the template of the page's recipes.
module.exports = {
  setupFiles: ["minidynamo/jest"],
  setupFilesAfterEnv: ["minidynamo/jest-hooks"],
  globals: {
    minidynamo: { seed: "<rootDir>/template.yaml", reset: "test", functions: { Kitchen: "<rootDir>/kitchen.main" } },
  },
};
