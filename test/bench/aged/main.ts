// SPDX-License-Identifier: Apache-2.0
// Compares nodes that have run for a long time with a new one. A size is a number of stored messages, or of a partition's files.
//
//   node dist/test/bench/aged/main.js [--keep DIRECTORY] [--only STEP,...] [--idle-seconds 180] [SIZE...]
//
// The sizes are 1000000, 10000000, 9000-files and 90000-files by default. `--keep` reuses the histories of an earlier run.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { AgedNode } from './measurements.ts'
import { HISTORY_FILE } from './workload.ts'

/** The new node has the same sessions, retained messages, queues and groups, and the messages of ten seconds. */
const NEW = '5000'
const SIZES = ['1000000', '10000000', '9000-files', '90000-files']
const HISTORY_PROGRAM = fileURLToPath(new URL('./history.js', import.meta.url))

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { keep: { type: 'string' }, only: { type: 'string' }, 'idle-seconds': { type: 'string', default: '180' } },
})
const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
const histories = options.keep ?? temporaryDirectory(scope)

function historyOf(size: string): string {
  const directory = `${histories}/${size}`
  if (existsSync(`${directory}/${HISTORY_FILE}`)) return directory
  const [count = '', kind = 'messages'] = size.split('-')
  rmSync(directory, { recursive: true, force: true })
  assert.equal(spawnSync(process.execPath, [HISTORY_PROGRAM, directory, kind, count], { stdio: 'inherit' }).status, 0)
  return directory
}

try {
  const sizes = [NEW, ...(positionals.length > 0 ? positionals : SIZES)]
  const nodes = sizes.map(historyOf).map((directory) => new AgedNode(scope, directory))
  const withMessages = nodes.filter((_, at) => !sizes[at]?.endsWith('files'))
  const inTurn = (some: readonly AgedNode[], work: (node: AgedNode) => Promise<void>) => async () => {
    for (const node of some) await work(node)
  }
  const steps = {
    idle: () => Promise.all(nodes.map((node) => node.idle(Number(options['idle-seconds'])))),
    list: inTurn(nodes, (node) => node.list()),
    resume: inTurn(withMessages, (node) => node.resume()),
    publish: () => Promise.all(withMessages.map((node) => node.publish())),
    kill: inTurn(nodes, (node) => node.startAfterKill()),
    backup: inTurn(nodes, (node) => node.backUp()),
    retention: inTurn(withMessages, (node) => node.expireOlderHalf()),
    delete: inTurn(nodes, (node) => node.deleteLog()),
    replica: inTurn(nodes, (node) => node.addReplica()),
  }
  console.log(`| | ${['new', ...sizes.slice(1)].join(' | ')} |`)
  const chosen = Object.entries(steps).filter(([name]) => options.only?.split(',').includes(name) ?? true)
  for (const step of [inTurn(nodes, (node) => node.start(withMessages.includes(node) ? 3 : 1)), ...chosen.map(([, run]) => run)]) {
    await step()
    const cell = (value: number | undefined): string => value?.toFixed(value < 10 ? 2 : 0) ?? ''
    for (const name of nodes[0]?.figures.keys() ?? [])
      console.log(`| ${name} | ${nodes.map(({ figures }) => cell(figures.get(name))).join(' | ')} |`)
    for (const { figures } of nodes) figures.clear()
  }
} finally {
  for (const cleanup of cleanups) await cleanup()
}
