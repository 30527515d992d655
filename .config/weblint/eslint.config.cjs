// What ESLint looks for in the dashboard's sources: mistakes, and no matter of taste. Every finding fails the check.

const { configs } = require('@eslint/js');

// What the page uses of a browser. A name that is missing here is most often a forgotten variable: browsers have a global `name`,
// `status`, `event` and hundreds more.
const BROWSER = [
  'AbortController',
  'AbortSignal',
  'Element',
  'FormData',
  'Node',
  'TextDecoderStream',
  'TextEncoder',
  'btoa',
  'clearTimeout',
  'document',
  'fetch',
  'history',
  'localStorage',
  'location',
  'matchMedia',
  'performance',
  'requestAnimationFrame',
  'sessionStorage',
  'setInterval',
  'setTimeout',
  'window',
];

const MISTAKES = [
  'array-callback-return',
  'eqeqeq',
  'no-console',
  'no-constructor-return',
  'no-eval',
  'no-implicit-globals',
  'no-implied-eval',
  'no-invalid-this',
  'no-loop-func',
  'no-new-func',
  'no-return-assign',
  'no-script-url',
  'no-self-compare',
  'no-sequences',
  'no-template-curly-in-string',
  'no-throw-literal',
  'no-unmodified-loop-condition',
  'no-unreachable-loop',
  'no-unused-expressions',
  'no-var',
  'prefer-const',
  'prefer-promise-reject-errors',
  'radix',
];

module.exports = [
  configs.recommended,
  {
    languageOptions: {
      ecmaVersion: 2022,
      sourceType: 'module',
      globals: Object.fromEntries(BROWSER.map((name) => [name, 'readonly'])),
    },
    linterOptions: { reportUnusedDisableDirectives: 'error' },
    rules: Object.fromEntries(MISTAKES.map((rule) => [rule, 'error'])),
  },
  // The one script that runs before the page is painted.
  { files: ['**/theme.js'], languageOptions: { sourceType: 'script' } },
  // The driver test runs in Node.
  { files: ['**/*.cjs'], languageOptions: { sourceType: 'commonjs' } },
];
