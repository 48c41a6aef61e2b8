// SPDX-License-Identifier: Apache-2.0
// The login queue in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { sleep } from '#base/async/sleep'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { SaslLogin } from '#broker'
import { type LoginClient, LoginQueue } from '../../../../src/broker/security/login-queue.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'
import { scopeRig } from '../client/scope-rig.ts'

const STEP_MS = 50
const STAYS: LoginClient = { hasLeft: false }
const hang = (): Promise<never> => new Promise(() => {})

function setUp() {
  const clock = new ManualClock()
  const queue = new LoginQueue(clock)
  const outcomes: string[] = []
  const login = (step: () => Promise<string>, client = STAYS, lane = 'a'): void =>
    void queue.run(lane, client, step).then((outcome) => outcomes.push(outcome))
  const pass = async (ms: number, eachStep?: () => void): Promise<void> => {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      eachStep?.()
      clock.advance(STEP_MS)
      await turn()
    }
  }
  const fill = (waiting: number): void => {
    while (queue.waiting < waiting) login(hang)
  }
  const count = (outcome: string): number => outcomes.filter((one) => one === outcome).length
  return { clock, queue, outcomes, login, pass, fill, count }
}

for (const patienceMs of [2_000, 10_000])
  test(`at ten times its capacity, a server's work goes to clients that still wait, if they wait ${patienceMs} ms`, async () => {
    const { clock, queue, login, pass, count } = setUp()
    const backlog: (() => void)[] = []
    const serve = (): void => backlog.shift()?.()
    const arrive = (): void => {
      const leavesAtMs = clock.monotonic() + patienceMs
      const client = {
        get hasLeft() {
          return clock.monotonic() > leavesAtMs
        },
      }
      login(() => new Promise((done) => backlog.push(() => done(client.hasLeft ? 'wasted' : 'useful'))), client)
    }
    await pass(1_000 * STEP_MS, () => {
      for (let at = 0; at < 10; at++) arrive()
      serve()
    })
    assert.ok(count('useful') >= 900, `${count('useful')} of 1,000`)
    await pass(10_000, serve)
    assert.deepEqual([queue.waiting, backlog.length], [0, 0])
  })

test('a login whose client leaves never runs, and one beyond the limit is refused at once', async () => {
  const { queue, outcomes, login, pass, fill } = setUp()
  fill(1)
  const client = { hasLeft: false }
  login(async () => 'ran', client)
  assert.equal(await queue.run('a', STAYS, hang, 2), 'busy')
  client.hasLeft = true
  await pass(500)
  assert.deepEqual(outcomes, ['left'])
})

test('a long wait ends in a refusal, unless the client cannot retry', async () => {
  const { queue, login, pass, fill, count } = setUp()
  fill(100)
  login(async () => 'ran', { hasLeft: false, cannotRetry: true })
  fill(200)
  await pass(9_000)
  assert.deepEqual([count('busy') > 100, count('ran'), queue.waiting], [true, 1, 0])
})

test('stuck logins do not delay another lane, and lose their slots in their own', async () => {
  const { login, pass, fill, count } = setUp()
  fill(1)
  login(async () => 'other', STAYS, 'b')
  for (let at = 0; at < 500; at++) login(async () => 'own')
  await turn()
  assert.deepEqual([count('other'), count('own')], [1, 0])
  await pass(2_000)
  assert.equal(count('own'), 500)
})

test('a dependency that is slow at any load is given more logins at once', async () => {
  const { clock, login, pass, count } = setUp()
  for (let at = 0; at < 900; at++) login(() => sleep(clock, 1_500).then(() => 'ran'))
  await pass(8_000)
  assert.equal(count('ran'), 900)
})

test('the password of a SASL client that has left is not checked', async () => {
  const { scopes } = scopeRig(new ManualClock(), { security: { users: [{ user_name: 'ann', password: 'a' }] } })
  for (const hasLeft of [false, true]) {
    const peer = { address: '127.0.0.1', isTls: false, certificate: undefined, reauthorize: () => {}, hasLeft }
    const login = new SaslLogin(
      { scopes, protocol: 'kafka', admission: DEFAULT_ADMISSION, allowsPlaintextSecrets: () => true, isPerRequest: false },
      peer,
    )
    const { kind } = await login.check({ userName: 'ann', password: Buffer.from('a'), onBehalfOf: '' }, 'c')
    assert.equal(kind, hasLeft ? 'refused' : 'accepted')
  }
})
