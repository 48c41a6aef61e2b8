// SPDX-License-Identifier: Apache-2.0
// A process that runs the compiled test files that the runner sends it, one after another, so that their modules are loaded once.
import { createHook } from 'node:async_hooks'
import { once } from 'node:events'
import { before, describe, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { END_OF_FILE, FILE_SUITE } from './reporter.mjs'

// node:test follows every promise with an async hook, which takes a quarter of a simulation's time. It needs the hook to nest tests
// while a file loads, and later only to attribute uncaught errors. Here those end the process, and the file runs again alone.
const hooks = Object.getPrototypeOf(createHook({}))
const { enable } = hooks
let tracking
hooks.enable = function () {
  tracking ??= this
  return enable.call(this)
}
for (const event of ['uncaughtException', 'unhandledRejection'])
  process.on(event, (error) => process.stderr.write(`${error?.stack ?? error}\n`, () => process.exit(1)))

for (let file = process.argv.pop(); file !== null; [file] = await once(process, 'message')) {
  tracking?.enable()
  // The suite limits the file's top-level hooks to its own tests.
  describe(FILE_SUITE, async () => {
    before(() => tracking?.disable())
    await import(pathToFileURL(file).href)
  })
  // Top-level tests run in order. This one also lets the callbacks run that the file has left behind.
  await new Promise((resolve) => test(END_OF_FILE, () => new Promise(setImmediate).then(resolve)))
}
