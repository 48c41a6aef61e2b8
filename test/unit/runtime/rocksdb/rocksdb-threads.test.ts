// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism, getPriority } from 'node:os'
import { type TestContext, test } from 'node:test'
import { ServerProcess, temporaryDirectory } from '../../../cluster/server-process.ts'

const skip = process.platform !== 'linux'

/** The distinct nice values of a node's RocksDB threads, and of its other threads. */
async function prioritiesOf(context: TestContext, prefix: readonly string[]): Promise<number[][]> {
  const { pid } = await ServerProcess.start({ directory: temporaryDirectory(context), context, prefix })
  const threads = readdirSync(`/proc/${pid}/task`).map(Number)
  const isRocksdb = (thread: number): boolean => readFileSync(`/proc/${thread}/comm`, 'latin1').startsWith('rocksdb:')
  return [true, false].map((wanted) => [...new Set(threads.filter((one) => isRocksdb(one) === wanted).map((one) => getPriority(one)))])
}

test('on one CPU, only the background threads of RocksDB get a lower priority', { skip }, async (context) => {
  const [, cpu = ''] = /^Cpus_allowed_list:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1')) ?? []
  assert.deepEqual(await prioritiesOf(context, ['taskset', '-c', cpu]), [[Math.min(getPriority() + 7, 19)], [getPriority()]])
})

test('on several CPUs, all threads keep their priority', { skip: skip || availableParallelism() === 1 }, async (context) => {
  assert.deepEqual(await prioritiesOf(context, []), [[getPriority()], [getPriority()]])
})
