// SPDX-License-Identifier: Apache-2.0
// Imported permissions against the regular expressions that they came from.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LoopShare } from '#base/async/loop-share'
import { readRule } from '#base/config/security-table'
import { Access } from '#broker'
import { NodeClock } from '#runtime'
import { AccessList } from '../../../../src/broker/security/access-list.ts'
import type { Entry } from '../../../../src/protocol/amqp/admin/definitions/file-admin.ts'
import { ImportReport } from '../../../../src/protocol/amqp/admin/definitions/report.ts'
import { UserRules } from '../../../../src/protocol/amqp/admin/definitions/user-rules.ts'
import { isPermitted, mayOpen } from '../../../../src/protocol/amqp/permissions.ts'
import { Seeded } from '../../../fuzz/seeded.ts'

const PARTS = ['a', 'b', '.', '/', '+', '%u']
const NAMES = [...PARTS.flatMap((a) => ['', ...PARTS].flatMap((b) => ['', 'a', '.'].map((c) => a + b + c))), 'amq.gen-x', 'amq.gen-y']
const EXISTING = NAMES.slice(0, 20)
const PIECES =
  String.raw`a a b \. \. . .* .+ / \+ %u | |^ $ (a|b) (a|\.)? (?:b|a(\.|/)) [a|] a* b{2} (a){2} (|a) amq\.gen amq\.gen-x amq\.gen- (?!a)`.split(
    ' ',
  )
const share = new LoopShare(new NodeClock())

async function imported(user: string, pattern: string, topics: readonly Entry<'topic_permissions'>[] = [], write = pattern) {
  const report = new ImportReport()
  const rules = new UserRules({ share, report, vhosts: ['/', 'other'], namesIn: () => EXISTING }, user)
  await rules.grant({ vhost: '/', user, configure: pattern, write, read: pattern }, topics)
  const acl = Array.from(rules.finish().values(), readRule).map((reading) => (reading.kind === 'read' ? reading.row : assert.fail(pattern)))
  const access = new Access(new AccessList({ acl, aclDefault: 'allow' }), { userName: user, clientId: '', address: '192.0.2.1' }, undefined)
  return { access, isNarrowed: [...report.warnings].some((warning) => warning.includes('narrowed')) }
}

test('rules never grant more than the pattern, and grant less only with a warning', async () => {
  const random = new Seeded(1)
  let exactCount = 0
  for (let round = 0; round < 400; round++) {
    const pattern =
      random.pick(['^', '^', '']) + random.pick(PIECES) + random.list(3, () => random.pick(PIECES)).join('') + random.pick(['$', ''])
    const regex = new RegExp(pattern)
    const { access, isNarrowed } = await imported('a', pattern)
    if (!isNarrowed) exactCount++
    for (const name of NAMES) {
      const isGranted = isPermitted(access, 'read', 'queue', '/', name)
      if (isGranted || !isNarrowed || (EXISTING.includes(name) && !pattern.includes('(?!')))
        assert.equal(isGranted, regex.test(name), `${pattern} on ${name}`)
    }
    assert.deepEqual(
      [mayOpen(access, '/'), mayOpen(access, 'other'), isPermitted(access, 'read', 'queue', 'other', 'a')],
      [true, false, false],
    )
  }
  assert.ok(exactCount > 40)
})

test('restrictions outside the three patterns still hold', async () => {
  const limited = (await imported('a', '^(amq\\.topic|a)$')).access
  assert.deepEqual([limited.mayPublish('plant/line', 1, false), limited.mayPublish('kafka-topic', 1, false)], [true, false])
  assert.equal(isPermitted((await imported('guest', '.*')).access, 'read', 'queue', '/', 'a'), false)
  assert.equal((await imported('a', '.*', [], '^amq\\.topic$')).access.maySubscribe('plant', 1), false)
  const { access } = await imported('a', '.*', [{ vhost: '/', user: 'a', exchange: 'events', write: '^public', read: '.*' }])
  assert.deepEqual(
    [
      isPermitted(access, 'write', 'exchange', '/', 'events'),
      isPermitted(access, 'read', 'exchange', '/', 'events'),
      access.maySubscribe('#', 1),
    ],
    [false, true, true],
  )
})
