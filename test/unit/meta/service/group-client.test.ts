// SPDX-License-Identifier: Apache-2.0
// The commands that wait behind a full window of entries.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import { openClientSession } from '../../../../src/meta/command/client-session-command.ts'
import { encodeEntry } from '../../../../src/meta/command/command.ts'
import type { GroupAccess } from '../../../../src/meta/service/group/group-access.ts'
import { GroupClient, LeaderTimeout } from '../../../../src/meta/service/group-client.ts'
import { GroupKv } from '../../../../src/meta/service/kv/group-kv.ts'
import type { VersionGate } from '../../../../src/meta/service/member/version-gate.ts'
import type { ProposalWaiter } from '../../../../src/meta/service/proposer.ts'
import { HandClock } from '../../hand-clock.ts'

const WINDOW = 32
const entryOf = (...numbers: readonly number[]): Buffer => encodeEntry(numbers.map((number) => openClientSession(number)))

async function saturated() {
  const clock = new HandClock()
  const entries: Buffer[] = []
  const waiters: ProposalWaiter[] = []
  const errors = new Map<number, ErrorCode>()
  const propose = (data: Buffer, waiter: ProposalWaiter): void => {
    entries.push(data)
    waiters.push(waiter)
  }
  const gate = { refusal: () => undefined } as unknown as VersionGate
  const ports = { clock, gate, share: new LoopShare(clock), leaderTimeout: new LeaderTimeout() }
  const client = new GroupClient({ id: 1, propose } as GroupAccess, ports, { commands: { add: () => {} }, entries: { add: () => {} } })
  const settle = async (): Promise<void> => {
    do await setImmediate()
    while (clock.endTurn())
  }
  const submit = (number: number): Promise<void> => {
    client.submit(openClientSession(number)).catch(({ code }: PlatformError) => errors.set(number, code))
    return settle()
  }
  const failAll = (code: ErrorCode): Promise<void> => {
    for (const waiter of waiters.splice(0)) waiter.failed(new PlatformError(code, 'failed'))
    return settle()
  }
  for (let count = 0; count < WINDOW; count++) await submit(0)
  assert.equal(entries.splice(0).length, WINDOW)
  return { clock, client, entries, waiters, errors, settle, submit, failAll }
}

test('waiting commands form one entry in their order, without those whose caller has timed out', async () => {
  const { clock, client, entries, waiters, settle, submit } = await saturated()
  await submit(1)
  const abandoned = assert.rejects(new GroupKv(client, clock).openSession({ deadlineMs: 1_000 }))
  await submit(2)
  clock.pass(60_000)
  await abandoned
  assert.equal(entries.length, 0)
  waiters[0]?.committed(1, [1])
  await settle()
  assert.deepEqual(entries, [entryOf(1, 2)])
})

test('timeouts shrink the window and drop overdue commands, and no unknown outcome is retried', async () => {
  const { clock, entries, errors, submit, failAll } = await saturated()
  await submit(1)
  clock.pass(6_000)
  await submit(2)
  await failAll(ERROR_CODES.outcomeUnknown)
  clock.pass(100)
  await submit(3)
  assert.deepEqual(entries, [entryOf(2)])
  assert.deepEqual(Object.fromEntries(errors), { 0: ERROR_CODES.outcomeUnknown, 1: ERROR_CODES.proposalDropped })
})

test('a waiting command does not overtake the entries that wait for a leader', async () => {
  const { clock, entries, submit, failAll } = await saturated()
  await submit(1)
  await failAll(ERROR_CODES.notLeader)
  clock.pass(50)
  assert.deepEqual(entries, Array(WINDOW).fill(entryOf(0)))
})

test('a stop proposes the waiting commands, and ends with their outcomes', async () => {
  const { client, entries, settle, submit, failAll } = await saturated()
  await submit(1)
  const stopped = client.stop()
  await settle()
  assert.deepEqual(entries, [entryOf(1)])
  await failAll(ERROR_CODES.notLeader)
  await stopped
})
