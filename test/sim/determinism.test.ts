// SPDX-License-Identifier: Apache-2.0
// The test of determinism itself (T5): one seed, two processes, different environments, the same hash.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { FreshSeeds } from './fresh-seeds.ts'

const seeds = new FreshSeeds(import.meta.url)

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url))

/** Runs a seed in a process of its own and returns what it prints. */
function hashOf(seed: number, target: readonly string[], timeZone: string, flags: readonly string[]): Promise<string> {
  return new Promise((resolve) => {
    const options = { env: { ...process.env, TZ: timeZone, LANG: 'tr_TR.UTF-8' } }
    const parameters = [...flags, MAIN, '--seed', String(seed), '--hash', ...target]
    // A failing seed has a hash too, and the smoke test checks whether seeds pass. The lines after the first contain timings.
    execFile(process.execPath, parameters, options, (_error, stdout, stderr) => resolve(stdout.split('\n', 1)[0] || stderr))
  })
}

async function assertSame(seed: number, target: readonly string[], what = 'seed'): Promise<void> {
  const first = await hashOf(seed, target, 'UTC', [])
  const second = await hashOf(seed, target, 'Pacific/Chatham', ['--max-semi-space-size=1', '--random-seed=7'])
  assert.match(first, new RegExp(`^${what} ${seed} hash [0-9a-f]{16}-`))
  assert.equal(second, first)
}

it('T5: a seed gives the same hash in two processes, with the reference broker', () =>
  seeds.each((seed) => assertSame(seed, ['--reference']), 2))

it('T5: a seed gives the same hash in two processes', () => seeds.each((seed) => assertSame(seed, []), 2))

it('T5: an engine gives the same hash in two processes', () => seeds.each((seed) => assertSame(seed, ['--engine'], 'engine')))

it('T5: a cluster gives the same hash in two processes', () => seeds.each((seed) => assertSame(seed, ['--cluster'], 'cluster'), 2))
