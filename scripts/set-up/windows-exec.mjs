// SPDX-License-Identifier: Apache-2.0
// Stands in for `exec [env NAME=VALUE...] node ARGUMENT...` in npm scripts on Windows. The variables tune glibc, so they are dropped.
import { spawnSync } from 'node:child_process'

const words = process.argv.slice(2)
// The console sends Ctrl+C to the child too. This process must outlive it to pass on its exit code.
process.on('SIGINT', () => {})
process.exitCode = spawnSync(process.execPath, words.slice(words.indexOf('node') + 1), { stdio: 'inherit' }).status ?? 1
