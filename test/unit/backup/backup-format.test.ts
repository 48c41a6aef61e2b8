// SPDX-License-Identifier: Apache-2.0
// A truncated or altered backup is always detected.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RELEASES } from '#base/compatibility/table'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type BackupHead, BackupWriter, decodePairs, encodePairs, headOf, readBackup } from '../../../src/backup/backup-format.ts'

const HEAD: BackupHead = { version: '1', createdAt: '2026-01-31T09:30:00Z', clusterVersion: 10, clusterName: 'c', nodeId: 1, numbers: {} }
const PAIRS = ['', 'value'].map((value, at) => ({ key: Buffer.from(`key ${at}`), value: Buffer.from(value) }))

function backup(): Buffer {
  const writer = new BackupWriter()
  return Buffer.concat([
    writer.start(HEAD),
    ...writer.record('pairs', encodePairs(PAIRS)),
    ...writer.record('part', Buffer.alloc(0)),
    writer.json('contents', { a: 1 }),
    writer.end(),
  ])
}

async function* inChunks(bytes: Buffer, length: number): AsyncGenerator<Buffer, void> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length)
}

async function read(bytes: Buffer, length = bytes.length): Promise<readonly string[]> {
  const kinds: string[] = []
  for await (const record of readBackup(inChunks(bytes, length))) {
    kinds.push(record.kind)
    if (record.kind === 'pairs') assert.deepEqual(decodePairs(record.bytes), PAIRS)
  }
  return kinds
}

const isCorruption = (error: unknown): boolean => isPlatformError(error, ERROR_CODES.dataDamaged)

test('a backup is read back, however it is cut into chunks', async () => {
  for (const length of [1, 7, 64, 1000]) assert.deepEqual(await read(backup(), length), ['head', 'pairs', 'part', 'contents'])
})

test('any changed, missing or extra byte is detected', async () => {
  const whole = backup()
  for (let at = 0; at < whole.length; at++) {
    const changed = Buffer.from(whole)
    changed.writeUInt8(changed.readUInt8(at) ^ 0x10, at)
    await assert.rejects(read(changed), isCorruption, `another byte ${at}`)
    await assert.rejects(read(whole.subarray(0, at)), isCorruption, `${at} bytes`)
  }
  await assert.rejects(read(Buffer.concat([whole, Buffer.of(0)])), isCorruption)
})

test('a backup aborted by the node carries the reason', async () => {
  const writer = new BackupWriter()
  const bytes = Buffer.concat([writer.start(HEAD), ...writer.record('failure', Buffer.from('no disk'))])
  await assert.rejects(read(bytes), /could not finish the backup: no disk/)
})

test('a backup and a snapshot keep their cluster version, and their guards are not returned', async () => {
  for (const { version: clusterVersion } of RELEASES)
    for (const begin of ['start', 'startSnapshot'] as const) {
      const writer = new BackupWriter()
      const bytes = Buffer.concat([writer[begin]({ ...HEAD, clusterVersion }), writer.end()])
      assert.deepEqual(await read(bytes), ['head'])
      assert.deepEqual(await headOf(inChunks(bytes, 64)), { ...HEAD, clusterVersion })
    }
})
