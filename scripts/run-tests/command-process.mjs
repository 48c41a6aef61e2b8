// SPDX-License-Identifier: Apache-2.0
// Runs Node.js with the given arguments as one test, so that a command is reported and measured like a test file.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'

const argv = process.argv.slice(2)
test(`node ${argv.join(' ')}`, () => assert.ok(spawnSync(process.execPath, argv, { stdio: 'inherit' }).status === 0, 'the command failed'))
