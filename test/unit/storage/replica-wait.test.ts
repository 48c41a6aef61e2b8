// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReplicaWait } from '../../../src/storage/redis/replica-wait.ts'

const ONLINE = 'ip=10.0.0.2,port=6379,state=online,offset=1,lag=0'

function primary() {
  const state = { nowMs: 0, awaited: [] as unknown[] }
  const wait = new ReplicaWait({ monotonic: () => state.nowMs })
  const write = (fields: Record<string, string>, reply: number | Error): Promise<string | undefined> => {
    const send = async (command: readonly unknown[]): Promise<number> => {
      state.awaited.push(command[1])
      if (reply instanceof Error) throw reply
      return reply
    }
    return wait.confirm({ send }, new Map(Object.entries({ run_id: 'a', repl_backlog_active: '1', ...fields })))
  }
  return { state, write }
}

test('a write waits for the replicas that are online, and for none on a single server', async () => {
  const { state, write } = primary()
  assert.equal(await write({ repl_backlog_active: '0' }, 0), undefined)
  await write({ slave0: ONLINE, slave1: ONLINE, slave2: 'state=wait_bgsave,lag=0', slave3: 'state=online,lag=40' }, 1)
  assert.deepEqual(state.awaited, ['2'])
})

test('writes fail when the last replica has left, and continue with a warning after the grace period', async () => {
  const { state, write } = primary()
  assert.match(String(await write({ slave0: ONLINE }, 1)), /min-replicas-to-write/)
  await assert.rejects(write({}, 0), /no replica/)
  state.nowMs += 30_000
  assert.match(String(await write({}, 0)), /no replica of the server is up to date/)
})

test('with min-replicas-to-write, no write succeeds without a replica', async () => {
  const { state, write } = primary()
  const info = { slave0: ONLINE, min_slaves_good_slaves: '1' }
  assert.equal(await write(info, 1), undefined)
  for (; state.nowMs < 100_000; state.nowMs += 40_000) await assert.rejects(write(info, 0), /no replica/)
})

test('a server that refuses WAIT, and a promoted replica, take writes with a warning', async () => {
  const { write } = primary()
  assert.match(String(await write({ slave0: ONLINE }, new Error('NOPERM'))), /refuses WAIT/)
  assert.match(String(await write({ run_id: 'b' }, 0)), /no replica of the server is up to date/)
})
