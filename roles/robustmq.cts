#!/usr/bin/env node
// SPDX-License-Identifier: Apache-2.0
// The executable. It must parse on old versions of Node.js, because it reports that they are unsupported.
declare const require: {
  (name: '../../package.json'): { readonly engines: { readonly node: string } }
  (name: '../program/loader.cjs'): { readonly ChunkLoader: new (require: unknown) => { load(chunk: string): void } }
}

/** '>=20.18' */
const WANTED = require('../../package.json').engines.node

if (isTooOld()) {
  process.stderr.write(
    `robustmq: this is Node.js ${process.versions.node}, and RobustMQ needs ${WANTED.slice(2)} or newer: https://nodejs.org\n`,
  )
  process.exitCode = 1
} else {
  // The thread pool is sized on first use, so this precedes all imports. Synced writes of RocksDB and the log would queue behind each
  // other with the default four threads. More than eight would waste memory, since each thread has its own malloc arena.
  if (process.env['UV_THREADPOOL_SIZE'] === undefined) process.env['UV_THREADPOOL_SIZE'] = '8'
  // `scripts/set-up/program.mjs` bundles src/runtime/program/chunk-loader.ts and main.ts into these files.
  const { ChunkLoader } = require('../program/loader.cjs')
  new ChunkLoader(require).load('main.js')
}

function isTooOld(): boolean {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number)
  const [majorWanted = 0, minorWanted = 0] = WANTED.slice(2).split('.').map(Number)
  return major < majorWanted || (major === majorWanted && minor < minorWanted)
}
