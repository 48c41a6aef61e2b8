// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { Access } from '../../../src/broker/security/access.ts'
import { AccessList } from '../../../src/broker/security/access-list.ts'
import type { Principal } from '../../../src/broker/security/access-rule.ts'
import { depth } from '../../depth.ts'
import { run } from './run-import.ts'

async function imported(content: string | Buffer, ...options: readonly string[]) {
  const result = await run(['emqx', '/acl.conf', ...options], { '/acl.conf': content })
  const list = new AccessList(result.config.security)
  const client = (principal: Partial<Principal> = {}) =>
    new Access(list, { clientId: 'c1', userName: 'ann', address: '192.0.2.7', ...principal }, undefined)
  return { ...result, client }
}

const FILE = `%% Operators
{allow, {username, {re, "^ops-"}}, subscribe, ["$SYS/#"]}.
{allow, {'and', [{clientid, "c1"}, {ipaddr, "10.1.2.3/16"}]}, {publish, [{qos, [0, 1]}, {retain, false}]}, ["$app/\${clientid}"]}.
{deny, all, subscribe, ["$SYS/#", {eq, "#"}, "eq +/#"]}.
{allow, all, all, ["zoë/#", "own/\${username}/#"]}.
{deny, all}.
`

it('keeps the conditions, placeholders and order of the rules', async () => {
  const { client } = await imported(FILE)
  const subscribable = (who: Partial<Principal>) =>
    ['$SYS/a', '#', 'zoë/+', 'own/ann/#'].filter((filter) => client(who).admitSubscription(filter, 0))
  assert.deepEqual(subscribable({}), ['zoë/+', 'own/ann/#'])
  assert.deepEqual(subscribable({ userName: 'ops-1' }), ['$SYS/a', 'zoë/+'])
  const inside = client({ address: '10.1.200.1' })
  assert.deepEqual(
    [
      inside.mayPublish('$app/c1', 1, false),
      inside.mayPublish('$app/c1', 2, false),
      inside.mayPublish('$app/c1', 1, true),
      client().mayPublish('$app/c1', 1, false),
    ],
    [true, false, false, false],
  )
  assert.equal(client().mayReplay('zoë/a', 0), false)
})

it('reads the same rules however the file was written or saved', async () => {
  const { out } = await imported(FILE)
  for (const content of [
    `\ufeff${FILE.replaceAll('\n', '\r\n')}`,
    FILE.replaceAll('\n', '\r').trim(),
    FILE.replaceAll(', ', ' , % "why" {\n\t'),
    FILE.replace('"zoë/#"', '<<"zo\\x{eb}" "/\\#"/utf8>>').replace('{deny, all}', "{'deny', 'all'}"),
  ])
    assert.equal((await imported(content)).out, out)
  assert.equal((await run(['emqx', '/rules'], { '/rules': FILE })).out, out)
})

it('denies what matches no rule, unless told otherwise', async () => {
  const rule = '{deny, all, publish, ["a"]}.'
  const [closed, open] = [await imported(rule), await imported(rule, '--no-match', 'allow')]
  assert.deepEqual([closed.client().mayPublish('b', 0, false), closed.warnings], [false, ['/acl.conf']])
  assert.deepEqual([open.client().mayPublish('b', 0, false), open.warnings], [true, []])
})

it('names the line and cause of an error, and imports nothing', async () => {
  for (const [line, cause] of [
    ['{deny, all, publish, [“a”]}.', /straight quotes/],
    ['{deny, all}', /full stop/],
    ['# comment', /begins with %/],
    ['{deny, all, publish, ["a]}.', /not closed/],
    ['{Deny, all}.', /lower case/],
    ['{deny, all, write, ["a"]}.', /expected the action/],
    ['{deny, all, {publish, [{qos, 3}]}, ["a"]}.', /expected the action/],
    ['{deny, {usr, "a"}, publish, ["a"]}.', /expected all/],
    ['{deny, {ipaddr, "10.0.0"}, publish, ["a"]}.', /IP address/],
    ['{deny, all, publish, ["a/#/b"]}.', /not a valid topic filter/],
    ['{deny, {user, "a"}}.', /CLIENTS, ACTION/],
    ['{'.repeat(100), /nested/],
  ] as const) {
    const { errors, err } = await imported(`{allow, all, publish, ["b"]}.\n${line}`)
    assert.deepEqual(errors, ['/acl.conf:2'], line)
    assert.match(err, cause)
  }
  assert.match((await imported('{allow, all, publish, ["%c", "${clientid}"]}.')).err, /--emqx-version/)
})

/** A piece of a rule: its text, and when EMQX takes it to match. */
type Piece<Input> = readonly [text: string, matches: (input: Input) => boolean]

const CLIENTS: readonly Principal[] = ['ann', 'bob', undefined].flatMap((userName) =>
  ['a', 'b1'].map((clientId) => ({ userName, clientId, address: clientId === 'a' ? '10.0.0.1' : '192.0.2.7' })),
)
const TOPICS = ['a', 'b', 'ann', 'a/a', 'a/b', 'b/ann', 'a/b1', 'a/%c', 'a/b/a', '$app/a', '$app/b']
const FILTERS = [...TOPICS, '#', '+', '+/#', 'a/#', 'a/+', '+/b', '$SYS/#', '$SYS/a']

function generated(version: '4' | '5') {
  const simple = fc.constantFrom<Piece<Principal>>(
    ['all', () => true],
    ['{user, "ann"}', ({ userName }) => userName === 'ann'],
    ['{user, "bob"}', ({ userName }) => userName === 'bob'],
    ['{client, "a"}', ({ clientId }) => clientId === 'a'],
    ['{ipaddr, "10.0.0.0/8"}', ({ address }) => address.startsWith('10.')],
    ['{ipaddr, "0.0.0.0/0"}', () => true],
    ...(version === '4'
      ? []
      : ([
          ['{clientid, {re, "1$"}}', ({ clientId }) => clientId.endsWith('1')],
          ['{username, {re, "(?i)^A"}}', ({ userName }) => userName === 'ann'],
          ['{zone, "z"}', ({ clientId }) => clientId === 'a'],
        ] as Piece<Principal>[])),
  )
  const combined = (of: fc.Arbitrary<Piece<Principal>>) =>
    fc
      .tuple(fc.constantFrom('and', 'or'), of, simple)
      .map(
        ([word, [a, isA], [b, isB]]): Piece<Principal> => [
          `{'${word}', [${a}, ${b}]}`,
          (who) => (word === 'and' ? isA(who) && isB(who) : isA(who) || isB(who)),
        ],
      )
  const matchesLevels = ([name, ...names]: string[], [level, ...levels]: string[]): boolean =>
    level === '#' ||
    (name === undefined || level === undefined ? name === level : (level === '+' || level === name) && matchesLevels(names, levels))
  const places = version === '4' ? ['%u', '%c'] : ['${username}', '${clientid}']
  const topic = fc
    .tuple(fc.array(fc.constantFrom('a', 'a', 'b', '+', '$app', '%c', ...places), { maxLength: 2 }), fc.boolean(), fc.nat(4))
    .map(([levels, isOpen, kind]): Piece<readonly [Principal, string]> => {
      const filter = [...levels, ...(isOpen ? ['#'] : [])].join('/') || '#'
      if (kind === 0) return [`{eq, "${filter}"}`, ([, name]) => name === filter]
      const filled = ({ userName = '\0', clientId }: Principal) =>
        filter.split('/').map((level) => [userName, clientId][places.indexOf(level)] ?? level)
      return [
        `"${filter}"`,
        ([who, name]) => !(version === '5' && /^\$/.test(name) && /^[+#]/.test(filter)) && matchesLevels(name.split('/'), filled(who)),
      ]
    })
  const rule = fc.record({
    permission: fc.constantFrom('allow', 'deny'),
    who: fc.oneof(simple, combined(simple), combined(combined(simple))),
    action: fc.constantFrom('publish', 'subscribe', version === '4' ? 'pubsub' : 'all'),
    topics: fc.array(topic, { minLength: 1, maxLength: 3 }),
  })
  return fc.tuple(fc.array(rule, { minLength: 1, maxLength: 6 }), fc.constantFrom('allow', 'deny'))
}

for (const version of ['4', '5'] as const)
  it(`never grants more than a model of EMQX ${version}, and grants less only with a warning`, async () => {
    const property = fc.asyncProperty(generated(version), async ([rules, noMatch]) => {
      const lines = rules.map(
        ({ permission, who, action, topics }) => `{${permission}, ${who[0]}, ${action}, [${topics.map(([text]) => text)}]}.`,
      )
      const { client, err } = await imported(lines.join('\n'), '--emqx-version', version, '--no-match', noMatch)
      const isWarned = /warning: (?!a user name counts|a name or id with)/.test(err)
      for (const principal of CLIENTS)
        for (const [wanted, names] of [
          ['publish', TOPICS],
          ['subscribe', FILTERS],
        ] as const)
          for (const name of names) {
            const firstFor = (asked: string) =>
              rules.find(
                ({ who, action, topics }) =>
                  (action === wanted || !/^(publish|subscribe)$/.test(action)) &&
                  who[1](principal) &&
                  topics.some(([, is]) => is([principal, asked])),
              )
            const allows = (asked: string): boolean => (firstFor(asked)?.permission ?? noMatch) === 'allow'
            const original = allows(name)
            const ours = wanted === 'publish' ? client(principal).mayPublish(name, 0, false) : client(principal).admitSubscription(name, 0)
            const what = `${wanted} ${name} by ${JSON.stringify(principal)}, then ${noMatch}:\n${lines.join('\n')}\n${err}`
            // '#' and '+/#' match the same topics.
            assert.ok(original || !ours || (/^(\+\/)?#$/.test(name) && ['#', '+/#'].some(allows)), `wider: ${what}`)
            assert.ok(ours || !original || isWarned, `narrower: ${what}`)
          }
    })
    await fc.assert(property, { seed: 1, numRuns: depth(20, 100), includeErrorInReport: true })
  })
