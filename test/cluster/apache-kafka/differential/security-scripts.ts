// SPDX-License-Identifier: Apache-2.0
// The administration of ACLs, SCRAM credentials and client quotas.
import { SimRandom } from '../../../sim/world/random.ts'
import { isFailure, type Pair } from './pair.ts'

export const loginOf = (user: string, password: string, mechanism = 'PLAIN') => ({
  'security.protocol': 'SASL_PLAINTEXT',
  'sasl.mechanism': mechanism,
  'sasl.jaas.config': `org.apache.kafka.common.security.${mechanism === 'PLAIN' ? 'plain.Plain' : 'scram.Scram'}LoginModule required username="${user}" password="${password}";`,
})

export async function aclAdministration(pair: Pair): Promise<void> {
  const acl = { type: 'TOPIC', name: 'orders', principal: 'User:bob', operation: 'READ' }
  for (const fields of [
    {},
    {},
    { pattern: 'PREFIXED', name: 'ord' },
    { name: '*', permission: 'DENY', host: '192.0.2.1' },
    { name: 'not a topic name', host: '2001:db8:0:0:0:0:0:1' },
    { host: '192.0.2.0/24' },
    { type: 'GROUP', operation: 'WRITE', principal: 'User:CN=bob,O=example' },
    { type: 'TRANSACTIONAL_ID', operation: 'ALL' },
    { type: 'CLUSTER', name: 'kafka-cluster', operation: 'CLUSTER_ACTION' },
    { type: 'CLUSTER', name: 'other' },
    { name: '' },
    { principal: 'bob' },
    { operation: 'UNKNOWN' },
  ])
    await pair.step('createAcls', { acls: [{ ...acl, ...fields }] })
  for (const filter of [
    {},
    { type: 'GROUP' },
    { name: 'orders' },
    { name: 'orders', pattern: 'MATCH' },
    { type: 'TOPIC', pattern: 'PREFIXED' },
    { name: '*', pattern: 'LITERAL' },
    { principal: 'User:*' },
    { host: '*' },
    { operation: 'ALL' },
    { permission: 'DENY' },
    { name: '' },
  ])
    await pair.eventually('describeAcls', { filter })
  await pair.step('deleteAcls', { filters: [{ name: 'none' }] })
  await pair.step('deleteAcls', { filters: [{ type: 'TOPIC', name: 'orders', pattern: 'MATCH' }, { permission: 'DENY' }] })
  await pair.eventually('describeAcls')
  for (const fields of [
    { principal: 'Group:staff' },
    { host: 'example.org' },
    { type: 'USER', name: 'User:ann', operation: 'CREATE_TOKENS' },
    { type: 'DELEGATION_TOKEN', operation: 'DESCRIBE' },
    { type: 'TRANSACTIONAL_ID', operation: 'TWO_PHASE_COMMIT' },
  ])
    await pair.step('createAcls', { acls: [{ ...acl, ...fields }] }, { accepted: 'security-without-effect' })
  await pair.both('deleteAcls', { filters: [{}] })
}

export async function credentials(pair: Pair): Promise<void> {
  const [sha256, sha512] = ['SCRAM-SHA-256', 'SCRAM-SHA-512']
  const alter = (...changes: readonly object[]) => pair.step('alterCredentials', { changes })
  let logins = 0
  const logIn = async (password: string, mechanism: string, succeeds: boolean): Promise<void> => {
    const client = `login-${logins++}`
    await pair.step('open', { client, kind: 'admin', properties: loginOf('carol', password, mechanism) })
    await pair.eventually('listGroups', { client, prefix: '' }, { until: (groups) => isFailure(groups) !== succeeds })
    await pair.step('close', { client })
  }
  const describe = (users?: readonly string[]) => pair.eventually('describeCredentials', { users })

  await describe(['carol'])
  await alter({ user: 'carol', mechanism: sha256 })
  await alter({ user: 'carol', mechanism: sha256, password: 'one', iterations: 8192 })
  await describe(['carol', 'nobody'])
  await logIn('one', sha256, true)
  await logIn('wrong', sha256, false)
  await logIn('one', sha512, false)
  await alter({ user: 'carol', mechanism: sha512, password: 'two' })
  await describe()
  await describe(['carol', 'carol'])
  await logIn('one', sha256, true)
  await logIn('two', sha512, true)
  for (const iterations of [4095, 16_384, 16_385]) await alter({ user: 'dave', mechanism: sha256, password: 'p', iterations })
  await alter({ user: '', mechanism: sha256, password: 'p' })
  await alter({ user: '', mechanism: sha256 })
  await alter({ user: 'dave', mechanism: sha256, password: 'p' }, { user: 'dave', mechanism: sha256 })
  await alter({ user: 'dave', mechanism: sha512 }, { user: 'a=b,c', mechanism: sha256, password: 'p' })
  await alter({ user: 'carol', mechanism: sha256 })
  await describe()
  await logIn('one', sha256, false)
  await logIn('two', sha512, true)
  await alter({ user: 'carol', mechanism: sha512 })
  await describe(['carol'])
  await logIn('two', sha512, false)
  const changes = [sha256, sha512].map((mechanism) => ({ user: 'erin', mechanism, password: 'p' }))
  await pair.step('alterCredentials', { changes }, { accepted: 'both-credentials' })
}

const RATES = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage', 'controller_mutation_rate']

export async function quotaValidation(pair: Pair): Promise<void> {
  const validate = (entity: object, values: object, options = {}) =>
    pair.step('alterQuotas', { changes: [{ entity, values }], validateOnly: true }, options)
  for (const key of [...RATES, 'connection_creation_rate', 'no_such_rate'])
    for (const value of ['1000', '0', '-1', '1.5', '1e30', null]) await validate({ user: 'bob' }, { [key]: value })
  for (const entity of [{}, { user: '' }, { 'client-id': '' }, { other: 'x' }, { user: 'bob', ip: '192.0.2.1' }, { ip: '192.0.2.1' }])
    await validate(entity, { producer_byte_rate: '1000' })
  await validate({ user: 'bob' }, {})
  await validate({ ip: '192.0.2.1' }, { connection_creation_rate: '10' }, { accepted: 'security-without-effect' })
  const twice = { entity: { user: 'bob' }, values: { producer_byte_rate: '1000' } }
  await pair.step('alterQuotas', { changes: [twice, twice], validateOnly: true })
  for (const types of [[], ['other'], [''], ['ip'], ['user', 'user'], ['user', 'ip']])
    for (const isStrict of [false, true]) await pair.step('describeQuotas', { components: types.map((type) => ({ type })), isStrict })
}

export async function seededQuotas(pair: Pair, seed: number): Promise<void> {
  const random = new SimRandom(seed)
  const someTypes = () => random.pick([['user'], ['client-id'], ['user', 'client-id']])
  const names = ['bob', 'CN=b o/b', '<default>']
  for (let step = 0; step < 25; step++) {
    const entity = Object.fromEntries(someTypes().map((type) => [type, random.chance(0.25) ? null : random.pick(names)]))
    // The rates are too high to throttle the other scripts.
    const values = Object.fromEntries(
      RATES.filter(() => random.chance(0.5)).map((key) => [key, random.chance(0.3) ? null : String(1e9 + step)]),
    )
    await pair.step('alterQuotas', { changes: [{ entity, values }] })
    await pair.eventually('describeQuotas')
    const components = someTypes().map((type) => ({ type, ...random.pick([{}, { isDefault: true }, { name: random.pick(names) }]) }))
    await pair.step('describeQuotas', { components, isStrict: random.chance(0.5) })
  }
}

/** The most specific quota applies: a low one throttles its producer, unless a higher one overrides it. */
export async function throttling(pair: Pair, login: object): Promise<void> {
  const topic = 'throttled'
  await pair.createTopic(topic)
  const changes = [
    { entity: { 'client-id': 'slow' }, values: { producer_byte_rate: '10000' } },
    { entity: { 'client-id': 'exempt' }, values: { producer_byte_rate: '10000' } },
    { entity: { user: 'admin', 'client-id': 'exempt' }, values: { producer_byte_rate: '1000000000' } },
  ]
  await pair.step('alterQuotas', { changes })
  await pair.eventually<object>('describeQuotas', {}, { until: (quotas) => Object.keys(quotas).length === changes.length })
  for (const client of ['slow', 'exempt', 'unlisted']) {
    await pair.step('open', { client, kind: 'producer', properties: login })
    await pair.step('send', { client, records: [{ topic, value: 'x'.repeat(300_000) }] })
    await pair.eventually('wasThrottled', { client }, { until: (wasThrottled) => wasThrottled === (client === 'slow') })
    await pair.step('close', { client })
  }
}
