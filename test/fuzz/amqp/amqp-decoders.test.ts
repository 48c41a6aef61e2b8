// SPDX-License-Identifier: Apache-2.0
// The AMQP decoders on generated input, with bounds on work and memory. FUZZ_SEED, FUZZ_RUNS and FUZZ_SECONDS choose other and longer runs.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { depth } from '../../depth.ts'
import { runInSmallHeap } from '../small-heap.ts'

const FUZZER = new URL('./fuzzer.js', import.meta.url)
const RUNS = depth(30, 100)

const given = (name: string, otherwise: number): number => Number(process.env[name] ?? otherwise)

test('valid input is read exactly, and corrupt input gets a reply code, in linear work and however it is split', () => {
  const runs = given('FUZZ_RUNS', RUNS)
  const codes = runInSmallHeap<number[]>(FUZZER, 'fuzz', given('FUZZ_SEED', 1), runs, given('FUZZ_SECONDS', 0))
  if (runs >= RUNS) for (const code of [0, 501, 503]) assert.ok(codes.includes(code), `no input ended with ${code}`)
})

test('the worst frames take linear work, and no more memory than they are charged', () => {
  runInSmallHeap(FUZZER, 'checkExtremes')
})
