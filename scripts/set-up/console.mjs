// SPDX-License-Identifier: Apache-2.0
// Bundles the pages of src/console into dist/console, from where a node serves them. Types are checked by `npm run typecheck`.
import { rmSync } from 'node:fs'
import path from 'node:path'
import { SetUpProblem } from './problem.mjs'

export const CONSOLE_SOURCES = 'src/console/'
const OUTPUT_DIRECTORY = 'dist/console'
/** The sources that a browser loads by name; the rest of src/console is bundled into them. */
const ENTRIES = ['index.html', 'api-docs.html', 'icon.svg', 'style.css', 'console.tsx', 'api-docs.tsx']

/** Points `import('mqtt')` at a separate bundle with a fixed name, which the node can serve like any other entry. */
const LAZY_MQTT = {
  name: 'lazy mqtt',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^mqtt$/ }, ({ kind }) => (kind === 'dynamic-import' ? { path: './mqtt.js', external: true } : undefined)),
}

export const listConsoleOutputs = (root) =>
  [...ENTRIES, 'mqtt.js'].map((file) => path.join(root, OUTPUT_DIRECTORY, file.replace(/\.tsx$/, '.js')))

export async function bundleConsole(root) {
  // Loaded here, because the packages may have been installed a moment ago.
  const { build, formatMessages } = await import('esbuild')
  rmSync(path.join(root, OUTPUT_DIRECTORY), { recursive: true, force: true })
  try {
    await build({
      absWorkingDir: root,
      entryPoints: [...ENTRIES.map((file) => CONSOLE_SOURCES + file), { in: 'mqtt', out: 'mqtt' }],
      plugins: [LAZY_MQTT],
      outdir: OUTPUT_DIRECTORY,
      bundle: true,
      minify: true,
      format: 'esm',
      target: 'es2022',
      loader: { '.html': 'copy', '.svg': 'copy' },
      legalComments: 'eof',
      logLevel: 'silent',
    })
  } catch (error) {
    if (!Array.isArray(error.errors)) throw error
    const texts = await formatMessages(error.errors, { kind: 'error' })
    throw new SetUpProblem(`the pages of ${CONSOLE_SOURCES} do not compile\n\n${texts.join('')}`, 'Types are checked by: npm run typecheck')
  }
}
