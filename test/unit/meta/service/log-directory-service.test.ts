// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CataloguedLog, CatalogueListener, LogDirectory, LogEntry } from '#contract/client/cluster/log-catalogue'
import { GroupKeys } from '../../../../src/meta/codec/key.ts'
import { encodeCatalogueLog } from '../../../../src/meta/codec/log-codec.ts'
import { createMetaNode, NOW_MS } from '../meta-node.ts'

/** All members know all commands. */
const PROGRAM = { version: 1, floor: 1, commandsSince: new Map() }
const REPLICATION = { replicas: 3, voters: [2, 3, 1], learners: [4] }

const entry = (topic: string, firstId = 12): LogEntry => ({
  firstId,
  storage: 'segment',
  topic,
  createdAtMs: NOW_MS,
  replication: REPLICATION,
})

const log = (id: number, topic: string): CataloguedLog => ({
  id,
  storage: 'segment',
  topic,
  createdAtMs: NOW_MS,
  replication: REPLICATION,
})

class Recorder implements CatalogueListener {
  notified: string[] = []

  added(logs: readonly CataloguedLog[]): void {
    this.notified.push(`+ ${logs.map(({ id, topic }) => `${id} ${topic}`).join(', ')}`)
  }

  removed(id: number): void {
    this.notified.push(`- ${id}`)
  }
}

async function followed(directory: LogDirectory): Promise<Recorder> {
  const notes = new Recorder()
  await directory.watch(notes)
  return notes
}

test('a log gets its id when it is catalogued, and all requests for a topic get the same log', async () => {
  const node = await createMetaNode({ program: PROGRAM })
  const other = node.another(() => false)
  const { logDirectory: directory } = node.service
  await Promise.all([directory.addLog(entry('a')), other.logDirectory.addLog(entry('b')), other.logDirectory.addLog(entry('a'))])
  assert.deepEqual(await node.service.logs(), { logs: [log(12, 'a'), log(13, 'b')], nextId: 14 })
})

test('watchers learn of creations and removals before the requester gets its reply', async () => {
  const node = await createMetaNode({ program: PROGRAM })
  const other = node.another(() => false)
  const { logDirectory: directory } = node.service
  await directory.addLog(entry('early'))
  const notes = new Recorder()
  assert.deepEqual(await other.logDirectory.watch(notes), { logs: [log(12, 'early')], nextId: 13 })
  await directory.addLog(entry('a'))
  await directory.addLog(entry('a'))
  assert.deepEqual(notes.notified, ['+ 13 a'])
  await directory.removeLog(log(12, 'early'))
  await directory.addLog(entry('early'))
  assert.deepEqual(notes.notified.slice(1), ['- 12', '+ 14 early'])
})

test('an installed snapshot is reported as a diff', async () => {
  const node = await createMetaNode({ program: PROGRAM })
  const { logDirectory: directory } = node.service
  for (const topic of ['a', 'b']) await directory.addLog(entry(topic))
  const notes = await followed(directory)
  const keys = new GroupKeys(node.metadata.id)
  const { id, createdAtMs, replication } = log(20, 'c')
  node.signal.beginReplacement()
  await node.kv.write(
    [
      { key: keys.catalogueLog('segment', 'a'), value: undefined },
      { key: keys.catalogueLog('segment', 'c'), value: encodeCatalogueLog({ id, createdAtMs, replication: replication ?? REPLICATION }) },
    ],
    { sync: false },
  )
  node.signal.endReplacement()
  await directory.upToDate()
  assert.deepEqual(notes.notified, ['- 12', '+ 20 c'])
})
