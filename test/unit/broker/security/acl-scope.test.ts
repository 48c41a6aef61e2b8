// SPDX-License-Identifier: Apache-2.0
// Outside Kafka, a Kafka ACL only closes topics: the default scope allows nothing that the scope "kafka" refuses.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { loadConfig } from '#base/config/load'
import { Access, type AclBinding } from '#broker'
import { AccessList } from '../../../../src/broker/security/access-list.ts'
import { securitySettings } from '../../../../src/broker/security/security-settings.ts'

const ALLOW: AclBinding = {
  resourceType: 'topic',
  name: 'orders',
  patternType: 'literal',
  user: 'ann',
  host: '*',
  operation: 'all',
  permission: 'allow',
}
const BINDINGS: readonly Partial<AclBinding>[] = [{}, { name: '*' }, { name: 'ord', patternType: 'prefixed' }, { user: '*' }]
const RULES = ['allow', 'deny'].flatMap((permission) => ['orders', '#'].map((topic) => [{ permission, action: 'all', topics: [topic] }]))
const SETTINGS = ['allow', 'deny'].flatMap((acl_default) =>
  ['reject', 'filter'].flatMap((denied_subscribe) => [[], ...RULES].map((acl) => ({ acl_default, denied_subscribe, acl }))),
)

/** Names all that ann, bob and an anonymous client may do. */
function allowedWith(security: object, binding: Partial<AclBinding>): readonly string[] {
  const outcome = loadConfig({ file: { name: 'config.toml', text: '', table: { security } } })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  const list = new AccessList({ ...securitySettings(outcome.config, 'default'), bindings: [{ ...ALLOW, ...binding }] })
  return ['ann', 'bob', undefined].flatMap((userName) => {
    const connect = () => new Access(list, { userName, clientId: 'c', address: '192.0.2.1' }, undefined)
    const subscriptions = ['orders', '#', '+', '$share/g/orders', '$share/g/#'].flatMap((filter) => {
      const access = connect()
      if (!access.admitSubscription(filter, 1)) return []
      return [`subscribes to ${filter}`, ...(access.mayReceive('orders', 1) ? [`receives by ${filter}`] : [])]
    })
    return [...subscriptions, ...(connect().mayPublish('orders', 1, false) ? ['publishes'] : [])].map((action) => `${userName} ${action}`)
  })
}

it('the default scope closes a topic, and opens none', () => {
  const closed = new Set<string>()
  for (const settings of SETTINGS)
    for (const binding of BINDINGS) {
      const [inKafka, everywhere] = [allowedWith({ ...settings, kafka_acl_scope: 'kafka' }, binding), allowedWith(settings, binding)]
      const opened = everywhere.filter((action) => !inKafka.includes(action))
      assert.deepEqual(opened, [], JSON.stringify([settings, binding]))
      for (const action of inKafka) if (!everywhere.includes(action)) closed.add(action)
    }
  for (const action of ['bob publishes', 'bob subscribes to orders', 'undefined receives by #']) assert.ok(closed.has(action), action)
})
