// SPDX-License-Identifier: Apache-2.0
// The entry point of a process that runs several compiled test files, one after another, so that their modules are loaded once.
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { END_OF_FILE } from './test-process.mjs'

for (const file of process.argv.splice(2)) {
  await import(pathToFileURL(file).href)
  // Top-level tests run in order, so this one starts when those of the file have ended.
  await new Promise((resolve) => test(END_OF_FILE, () => resolve()))
}
