// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '#base/config/load'
import { Access } from '../../../../src/broker/security/access.ts'
import { AccessList } from '../../../../src/broker/security/access-list.ts'
import { authorize, type ResourceKind } from '../../../../src/broker/security/authorize.ts'
import { CONSUMER_GROUP } from '../../../../src/protocol/kafka/security/acl-permissions.ts'

const QUEUE: ResourceKind = { prefix: '$test/queue/' }
const rule = (permission: string, action: string, topic: string) => ({ permission, action, topics: [topic] })

const CASES = [
  { acl_default: 'allow', acl: [], read: true, write: true, group: true },
  { acl_default: 'deny', acl: [], read: false, write: false, group: true },
  { acl_default: 'deny', acl: [rule('allow', 'subscribe', '#')], read: false, write: false, group: true },
  { acl_default: 'allow', acl: [rule('deny', 'subscribe', '#')], read: false, write: true, group: true },
  { acl_default: 'deny', acl: [rule('allow', 'publish', '$test/queue/+')], read: false, write: true, group: true },
  { acl_default: 'allow', acl: [rule('deny', 'subscribe', '$kafka/group/+')], read: true, write: true, group: false },
]

test('a new resource kind follows the ACL rules and acl_default, while Kafka groups are denied only by name', () => {
  for (const { acl_default, acl, ...expected } of CASES) {
    const loaded = loadConfig({ file: { name: 'test.toml', text: '', table: { security: { acl_default, acl } } } })
    assert.ok(loaded.kind === 'loaded')
    const principal = new Access(
      new AccessList(loaded.config.security),
      { clientId: 'c', userName: undefined, address: '127.0.0.1' },
      undefined,
    )
    const may = (action: 'read' | 'write', kind: ResourceKind): boolean => authorize(principal, action, { kind, name: 'eu/#' })
    const actual = { read: may('read', QUEUE), write: may('write', QUEUE), group: may('read', CONSUMER_GROUP) }
    assert.deepEqual(actual, expected, JSON.stringify({ acl_default, acl }))
  }
})
