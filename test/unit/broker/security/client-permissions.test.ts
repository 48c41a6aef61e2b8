// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { matches } from '#base/topic-filter'
import { Access } from '../../../../src/broker/security/access.ts'
import { AccessList, RuleSet } from '../../../../src/broker/security/access-list.ts'
import type { Principal, RuleSettings } from '../../../../src/broker/security/access-rule.ts'

const PRINCIPAL: Principal = { clientId: 'c1', userName: 'ann', address: '192.0.2.7' }

const accessOf = (acl: readonly RuleSettings[], aclDefault: 'allow' | 'deny' = 'deny', principal = PRINCIPAL): Access =>
  new Access(new AccessList({ acl, aclDefault }), principal, undefined)

const rule = (permission: 'allow' | 'deny', action: RuleSettings['action'], ...topics: readonly string[]): RuleSettings => ({
  permission,
  action,
  ...(topics.length > 0 ? { topics } : {}),
})

test('the first matching ACL rule decides, and the default applies if none matches', () => {
  const acl = [rule('deny', 'publish', 'a/secret'), rule('allow', 'publish', 'a/#')]
  assert.equal(accessOf(acl).mayPublish('a/b', 1, false), true)
  assert.equal(accessOf(acl).mayPublish('a/secret', 1, false), false)
  assert.equal(accessOf(acl).mayPublish('b', 1, false), false)
  assert.equal(accessOf(acl, 'allow').mayPublish('b', 1, false), true)
  assert.equal(accessOf([...acl].reverse()).mayPublish('a/secret', 1, false), true)
})

test('a publish rule does not affect subscribing, and a rule for both actions applies to each', () => {
  assert.equal(accessOf([rule('allow', 'publish', 'a')]).maySubscribe('a', 0), false)
  assert.equal(accessOf([rule('allow', 'subscribe', 'a')]).mayPublish('a', 0, false), false)
  const both = accessOf([rule('allow', 'all', 'a')])
  assert.deepEqual([both.mayPublish('a', 0, false), both.maySubscribe('a', 0)], [true, true])
})

test('a rule without topics covers every topic, including system topics', () => {
  assert.equal(accessOf([rule('deny', 'subscribe')], 'allow').maySubscribe('$SYS/#', 0), false)
})

test('denying # also covers $ topics, while allowing # follows MQTT wildcard matching', () => {
  const closed = accessOf([rule('deny', 'all', '#')], 'allow')
  assert.deepEqual([closed.maySubscribe('$SYS/events/#', 0), closed.mayPublish('$other/a', 0, false)], [false, false])
  assert.equal(accessOf([rule('allow', 'subscribe', '#')]).maySubscribe('$SYS/events/#', 0), false)
  const watching = accessOf([rule('allow', 'subscribe', '$SYS/broker/#'), rule('deny', 'subscribe', '#')], 'allow')
  assert.deepEqual([watching.maySubscribe('$SYS/broker/uptime', 0), watching.maySubscribe('$SYS/#', 0)], [true, false])
})

test('a rule on $share/, $exclusive/ or $delayed/ controls that feature for any topic', () => {
  const access = accessOf([rule('deny', 'all', '$share/#', '$exclusive/a/#', '$delayed/#')], 'allow')
  assert.deepEqual(
    ['$share/g/a', '$share/g/#', 'a/#', '#'].map((filter) => access.maySubscribe(filter, 0)),
    [false, false, true, true],
  )
  assert.deepEqual(
    [access.maySubscribe('a/b', 0, true), access.maySubscribe('b', 0, true), access.maySubscribe('#', 0, true)],
    [false, true, false],
  )
  assert.deepEqual([access.mayPublish('a', 1, false), access.mayPublish('a', 1, false, '$delayed/5/a')], [true, false])
  const workers = accessOf([rule('allow', 'subscribe', '$share/workers/jobs/#')])
  assert.deepEqual(
    ['$share/workers/jobs/1', '$share/others/jobs/1', 'jobs/1'].map((filter) => workers.maySubscribe(filter, 0)),
    [true, false, false],
  )
})

test('a client cannot evade a deny rule through its choice of name', () => {
  const acl = [rule('deny', 'all', 'locked/%c/#', 'of/%u')]
  const of = (clientId: string, userName?: string) => accessOf(acl, 'allow', { clientId, userName, address: '192.0.2.7' })
  assert.deepEqual([of('a/b').mayPublish('locked/a/b/x', 0, false), of('a/b').mayPublish('locked/a/c', 0, false)], [false, true])
  assert.deepEqual([of('a/b').maySubscribe('locked/#', 0), of('+').mayPublish('locked/a/x', 0, false)], [false, false])
  assert.deepEqual([of('#').mayPublish('locked/a', 0, false), of('x#').maySubscribe('locked/+/a', 0)], [false, false])
  assert.deepEqual([of('c', 'a/b').mayPublish('of/a/b', 0, false), of('c').mayPublish('of/', 0, false)], [false, true])
})

test('among many rules, user and client id rules are evaluated in file order', () => {
  const about = (changes: Partial<RuleSettings>): RuleSettings => ({ ...rule('deny', 'publish', 'a'), ...changes })
  const acl = [
    ...Array.from({ length: 100 }, (_, at) => about({ users: [`u${at}`] })),
    about({ clientIds: ['c1'], permission: 'allow' }),
    about({ users: ['ann'] }),
    rule('allow', 'publish'),
  ]
  assert.equal(accessOf(acl).mayPublish('a', 0, false), true)
  assert.equal(accessOf(acl, 'deny', { ...PRINCIPAL, clientId: 'c2' }).mayPublish('a', 0, false), false)
  assert.equal(accessOf(acl, 'deny', { ...PRINCIPAL, userName: 'u7', clientId: 'c2' }).mayPublish('a', 0, false), false)
  assert.equal(accessOf(acl, 'deny', { ...PRINCIPAL, userName: 'bob', clientId: 'c2' }).mayPublish('a', 0, false), true)
})

test("a publish that does not match a rule's QoS or retain flag falls through to later rules", () => {
  const access = accessOf([
    { ...rule('deny', 'publish', '#'), qos: [2] },
    { ...rule('deny', 'publish', 'a'), retain: true },
    rule('allow', 'publish'),
  ])
  const allowed = [0, 1, 2].map((qos) => [access.mayPublish('a', qos, false), access.mayPublish('a', qos, true)])
  assert.deepEqual(allowed, [
    [true, false],
    [true, false],
    [false, false],
  ])
  assert.equal(access.mayPublish('b', 1, true), true)
})

test("a rule's QoS applies to the requested QoS of a subscription", () => {
  const access = accessOf([{ ...rule('allow', 'subscribe', 'a/#'), qos: [0, 1] }])
  assert.deepEqual(
    [0, 1, 2].map((qos) => access.maySubscribe('a/+', qos)),
    [true, true, false],
  )
})

test('CVE-2017-7650 a client id or user name with a wildcard or a slash in it fills no placeholder', () => {
  const acl = [rule('allow', 'all', 'users/%u/#', 'clients/%c')]
  const mine = accessOf(acl)
  assert.deepEqual([mine.mayPublish('users/ann/x', 0, false), mine.maySubscribe('clients/c1', 0)], [true, true])
  assert.deepEqual([mine.mayPublish('users/bob/x', 0, false), mine.maySubscribe('clients/+', 0)], [false, false])
  for (const name of ['+', '#', 'a/b', '']) {
    const other = accessOf(acl, 'deny', { clientId: name, userName: name, address: '192.0.2.7' })
    assert.equal(other.mayPublish('users/bob/x', 0, false), false, name)
    assert.equal(other.mayPublish(`users/${name}/x`, 0, false), false, name)
    assert.equal(other.maySubscribe(`clients/${name}`, 0), false, name)
  }
})

test('a client id starting with $ gains no access to system topics', () => {
  const access = accessOf([rule('allow', 'all', '%c/#')], 'deny', { ...PRINCIPAL, clientId: '$SYS' })
  assert.equal(access.maySubscribe('$SYS/#', 0), false)
})

test('user rules do not apply to an anonymous client', () => {
  const anonymous = { ...PRINCIPAL, userName: undefined }
  assert.equal(accessOf([{ ...rule('allow', 'all'), users: ['ann'] }], 'deny', anonymous).mayPublish('a', 0, false), false)
  assert.equal(accessOf([rule('allow', 'all', 'u/%u')], 'deny', anonymous).mayPublish('u/undefined', 0, false), false)
})

test('users, client ids and addresses must all match', () => {
  const settings: RuleSettings = { ...rule('allow', 'all'), users: ['ann'], clientIds: ['c1', 'c2'], ip: ['192.0.2.0/24', '2001:db8::/32'] }
  const may = (principal: Partial<Principal>): boolean =>
    accessOf([settings], 'deny', { ...PRINCIPAL, ...principal }).mayPublish('a', 0, false)
  assert.equal(may({}), true)
  assert.equal(may({ address: '2001:db8::1' }), true)
  assert.equal(may({ address: '::ffff:192.0.2.9' }), true)
  assert.equal(may({ userName: 'bob' }), false)
  assert.equal(may({ clientId: 'c3' }), false)
  assert.equal(may({ address: '198.51.100.1' }), false)
  assert.equal(may({ address: 'unknown' }), false)
})

test('nobody publishes to $SYS, not even a superuser', () => {
  const list = new AccessList({ acl: [rule('allow', 'all')], aclDefault: 'allow' })
  const superuser = { userName: 'root', source: 'users' as const, superuser: true, revision: '', stored: undefined }
  const access = new Access(list, PRINCIPAL, superuser)
  assert.deepEqual(
    ['$SYS', '$SYS/', '$SYS/x/y', '$SYSTEM', 'SYS/x'].map((topic) => access.mayPublish(topic, 0, false)),
    [false, false, false, true, true],
  )
})

test('a superuser bypasses all ACL rules', () => {
  const list = new AccessList({ acl: [rule('deny', 'all')], aclDefault: 'deny' })
  const access = new Access(list, PRINCIPAL, {
    userName: 'root',
    source: 'users' as const,
    superuser: true,
    revision: '',
    stored: undefined,
  })
  assert.deepEqual([access.mayPublish('a', 2, true), access.maySubscribe('#', 2)], [true, true])
})

test('a shared or exclusive subscription is authorized by its inner filter', () => {
  const access = accessOf([rule('allow', 'subscribe', 'a/#')])
  assert.deepEqual(
    ['$share/g/a/b', '$share/g/b', '$exclusive/a/b', '$exclusive/b', '$share/a'].map((filter) => access.maySubscribe(filter, 0)),
    [true, false, true, false, false],
  )
})

test('Q22 a rule change invalidates cached decisions', () => {
  const list = new AccessList({ acl: [], aclDefault: 'allow' })
  const access = new Access(list, PRINCIPAL, undefined)
  assert.deepEqual([access.mayPublish('a', 0, false), access.maySubscribe('a', 0)], [true, true])
  list.replace(RuleSet.of({ acl: [rule('deny', 'all', 'a')], aclDefault: 'allow' }))
  assert.deepEqual([access.mayPublish('a', 0, false), access.maySubscribe('a', 0)], [false, false])
})

test("a client's decision cache is bounded, and eviction changes no decision", () => {
  const access = accessOf([rule('deny', 'publish', 'n/+/odd'), rule('allow', 'publish', 'n/#')])
  for (let round = 0; round < 2; round++) {
    for (let at = 0; at < 1000; at++) {
      assert.equal(access.mayPublish(`n/${at}/odd`, 0, false), false)
      assert.equal(access.mayPublish(`n/${at}/even`, 0, false), true)
    }
  }
})

const FILTER = fc
  .array(fc.constantFrom('a', 'b', '+'), { minLength: 1, maxLength: 3 })
  .chain((levels) => fc.boolean().map((open) => (open ? [...levels, '#'] : levels).join('/')))
const RULE = fc.record({
  permission: fc.constantFrom('allow' as const, 'deny' as const),
  topics: fc.uniqueArray(FILTER, { minLength: 1, maxLength: 2 }),
})
const TOPICS = ['a', 'b', 'z'].flatMap((x) => [
  x,
  ...['a', 'b', 'z'].flatMap((y) => [`${x}/${y}`, ...['a', 'b', 'z'].map((z) => `${x}/${y}/${z}`)]),
])

test('a granted subscription matches no topic that would be denied individually', () => {
  let granted = 0
  fc.assert(
    fc.property(
      fc.array(RULE, { maxLength: 5 }),
      FILTER,
      fc.constantFrom('allow' as const, 'deny' as const),
      (rules, filter, aclDefault) => {
        const acl = rules.map(({ permission, topics }) => rule(permission, 'subscribe', ...topics))
        const access = accessOf(acl, aclDefault)
        if (!access.maySubscribe(filter, 0)) return
        granted++
        for (const topic of TOPICS.filter((candidate) => matches(filter, candidate))) {
          const first = acl.find(({ topics = [] }) => topics.some((own) => matches(own, topic)))
          assert.equal(first?.permission ?? aclDefault, 'allow', `'${filter}' is granted, though '${topic}' is not allowed`)
        }
      },
    ),
    { numRuns: 3000 },
  )
  assert.ok(granted > 300, `only ${granted} subscriptions were granted: the property says little`)
})

test('a client with more topics than the cache holds keeps the same permissions', () => {
  const level = fc.constantFrom('a', 'b', '', '$x', '+')
  const filter = fc
    .tuple(fc.array(level, { minLength: 1, maxLength: 3 }), fc.boolean())
    .map(([levels, isOpen]) => [...levels, ...(isOpen ? ['#'] : [])].join('/'))
  const rules = fc.array(
    fc.record({
      permission: fc.constantFrom('allow' as const, 'deny' as const),
      topics: fc.array(fc.oneof(filter, fc.constant('#')), { minLength: 1, maxLength: 2 }),
      qos: fc.constantFrom([0], [0, 1, 2]),
    }),
    { maxLength: 6 },
  )
  const levels = ['a', 'b', '', '$x', 'c']
  const two = levels.flatMap((one) => levels.map((other) => `${one}/${other}`))
  const topics = [...levels, ...two, ...two.flatMap((start) => levels.map((end) => `${start}/${end}`))].filter((topic) => topic !== '')
  fc.assert(
    fc.property(rules, (given) => {
      const acl = given.map((one) => ({ action: 'publish' as const, ...one }))
      const busy = accessOf(acl)
      for (let at = 0; at < 1100; at++) busy.mayPublish(`other/${at}`, 0, false)
      for (const topic of topics)
        for (const qos of [0, 1]) assert.equal(busy.mayPublish(topic, qos, false), accessOf(acl).mayPublish(topic, qos, false), topic)
    }),
    { numRuns: 60, seed: 1 },
  )
})

const filtering = (...acl: readonly RuleSettings[]) => ({ acl, aclDefault: 'deny', deniedSubscribe: 'filter' }) as const

test('delivery is filtered only after a subscription that is not allowed in full, and follows rule changes', () => {
  const list = new AccessList(filtering(rule('deny', 'all', 'a/secret'), rule('allow', 'subscribe', 'a/#')))
  const access = new Access(list, PRINCIPAL, undefined)
  const received = () => ['a/1', 'a/secret', 'b'].filter((topic) => access.mayReceive(topic, 1))
  assert.deepEqual([access.admitSubscription('a/1', 1), access.isFiltered], [true, false])
  assert.deepEqual([access.admitSubscription('#', 1), access.isFiltered, access.maySubscribe('#', 1)], [true, true, false])
  assert.deepEqual(received(), ['a/1'])
  list.replace(RuleSet.of(filtering(rule('allow', 'subscribe', 'b'))))
  assert.deepEqual(received(), ['b'])
})

test('filtered delivery keeps the rules on shared and exclusive subscriptions', () => {
  const rules = filtering(rule('deny', 'all', '$share/closed/#'), rule('allow', 'subscribe', 'a/1', '$share/g/b/1', '$exclusive/c'))
  const access = new Access(new AccessList(rules), PRINCIPAL, undefined)
  const filters = ['$share/closed/a/1', '$share/g/x/#', '$share/g/b/#', '$share/h/b/#', '$robustmq-internal/#']
  assert.deepEqual(
    filters.filter((filter) => access.admitSubscription(filter, 1)),
    ['$share/g/b/#'],
  )
  assert.deepEqual(
    [access.mayReceive('b/1', 1, '$share/g/b/#'), access.mayReceive('b/2', 1, '$share/g/b/#'), access.mayReceive('b/1', 1)],
    [true, false, false],
  )
  assert.deepEqual([access.admitSubscription('a/#', 1, true), access.mayReceive('c', 1)], [false, false])
  assert.deepEqual([access.admitSubscription('c', 1, true), access.mayReceive('c', 1)], [true, true])
})

test('a rule can be limited to anonymous clients or to listeners', () => {
  const acl = [
    { ...rule('allow', 'all', 'open'), anonymous: true },
    { ...rule('allow', 'all', 'local'), listeners: ['inside'] },
  ]
  const allowed = (client: Partial<Principal>) =>
    ['open', 'local'].filter((topic) => accessOf(acl, 'deny', { ...PRINCIPAL, ...client }).mayPublish(topic, 0, false))
  assert.deepEqual([{}, { userName: undefined }, { listener: 'inside' }, { listener: 'outside' }].map(allowed), [
    [],
    ['open'],
    ['local'],
    [],
  ])
})

test('a regular expression selects users or client ids, but no anonymous client and no label', () => {
  const may = (condition: Partial<RuleSettings>, client: Partial<Principal>): boolean =>
    accessOf([{ ...rule('allow', 'all'), ...condition }], 'deny', { ...PRINCIPAL, ...client }).mayPublish('a', 0, false)
  assert.deepEqual(
    ['ann', 'joanna', 'bob', undefined].map((userName) => may({ userRegex: 'ann|^$' }, { userName })),
    [true, true, false, false],
  )
  assert.deepEqual(
    [{}, { clientId: 'xc1' }, { isIdLabel: true }].map((client) => may({ clientIdRegex: '^(c\\d)?$' }, client)),
    [true, false, false],
  )
})

test('exact_filters denies a filter but none of its parts, also when deliveries are filtered', () => {
  const acl = [{ ...rule('deny', 'subscribe'), exactFilters: ['#'] }]
  for (const deniedSubscribe of ['reject', 'filter'] as const) {
    const access = new Access(new AccessList({ acl, aclDefault: 'allow', deniedSubscribe }), PRINCIPAL, undefined)
    const admitted = ['#', '+/#', '$share/g/#', 'a/#', '+', 'a'].filter((filter) => access.admitSubscription(filter, 0))
    assert.deepEqual(admitted, ['a/#', '+', 'a'])
  }
})

test('multi_level_placeholders admits a slash in a name, but no wildcard', () => {
  const acl = [{ ...rule('allow', 'all', 'd/%c/#'), multiLevelPlaceholders: true }]
  const may = (clientId: string): boolean => accessOf(acl, 'deny', { ...PRINCIPAL, clientId }).mayPublish('d/a/b/c', 0, false)
  assert.deepEqual(['a/b', 'a/+', 'a/c'].map(may), [true, false, false])
})
