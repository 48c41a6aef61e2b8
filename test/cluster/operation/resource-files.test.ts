// SPDX-License-Identifier: Apache-2.0
// `ctl diff` and `ctl apply` on one node: bad files, conflicts, pruning and the audit log.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ctlOf } from '../node-ctl.ts'

const fileOf = (...tables: readonly string[]): string => ['version = 1', ...tables].join('\n')
const ban = (value: string, more = ''): string => `[[bans]]\nkind = "client-id"\nvalue = "${value}"\n${more}`
const rule = (name: string, permission: string, order = 0): string =>
  `[[acl-rules]]\nname = "${name}"\norder = ${order}\npermission = "${permission}"\naction = "all"\ntopics = ["${name}/#"]`

test('resource files', async (context) => {
  const settings = ['roles=meta,broker,engine', `admin.password=${PASSWORD}`]
  const { httpPort } = (await MetaCluster.start(context, { nodes: 1, isAlone: true, settings })).process(1)
  const ctl = await ctlOf(httpPort)
  const banned = async () => (await ctl.json<{ value: string }[]>('bans list')).map(({ value }) => value).sort()
  const FILE = fileOf(ban('a'), ban('b', 'reason = "noisy"'), rule('plant', 'allow'), rule('rest', 'deny', 1))

  await context.test('a bad file changes nothing, and names the line of every mistake', async () => {
    const cases: readonly (readonly [string, readonly RegExp[]])[] = [
      [
        fileOf(ban('a'), ban('b', 'reson = "x"'), '[[banns]]\nkind = 1'),
        [/^f:9: bans.reson: there is no such key/, /^f:10: .*did you mean bans/],
      ],
      [fileOf(ban('a'), ban('a')), [/^f:6: bans: the ban 'client-id' 'a' is given twice/]],
      [fileOf(ban('a'), '[[bans]]\nkind = "address"\nvalue = "nowhere"'), [/^f:8: bans.value: expected an address/]],
      [fileOf(ban('a'), ban('b', 'tenant = "acme"')), [/^f:9: bans.tenant: there is no tenant 'acme'/]],
      [fileOf(ban('a'), rule('plant', 'allow')), [/^f:6: acl-rules: this would leave only allow rules/]],
      [fileOf(ban('a'), 'reason = '), [/^f:6: /]],
    ]
    for (const [file, problems] of cases) {
      const { code, err } = await ctl.run('apply -f f', file)
      const lines = err.trimEnd().replaceAll('robustmq: ', '').split('\n')
      assert.deepEqual([code, lines.length], [2, problems.length], err)
      for (const [at, problem] of problems.entries()) assert.match(lines[at] ?? '', problem)
    }
    assert.equal(await ctl.done('export'), 'version = 1\n')
  })

  await context.test('diff exits with 3 until the file is applied', async () => {
    const before = await ctl.run('diff -f f', FILE)
    assert.equal(before.code, 3, before.err)
    assert.match(before.out, /^\+ ban 'client-id' 'b'\n {4}reason: "noisy"$/m)
    assert.deepEqual(await banned(), [])
    assert.match(await ctl.done('apply -f f', FILE), /4 created, 0 changed, 0 deleted, 0 unchanged\n$/)
    assert.equal(await ctl.done('diff -f f', FILE), '0 to create, 0 to change, 0 to delete, 4 unchanged\n')
  })

  await context.test('an edit between the review and the write is a conflict', async () => {
    const edited = FILE.replace('noisy', 'stolen')
    const { out } = await ctl.run('diff -f f', edited)
    assert.match(out, /reason: "noisy" -> "stolen"/)
    await ctl.done('bans create client-id b --reason broken')
    const stale = await ctl.run(`apply -f f --if-match ${/tag (\w+)/.exec(out)?.[1]}`, edited)
    assert.deepEqual([stale.code, /changed since the preview/.test(stale.err)], [1, true], stale.err)

    const confirm = async () => (await ctl.done('bans create client-id b --reason lost')) !== ''
    const asked = await (await ctlOf(httpPort, { confirm })).run('apply -f f --prune', edited.replace(ban('a'), ''))
    assert.deepEqual([asked.code, /changed since the preview/.test(asked.err)], [1, true], asked.err)
    assert.deepEqual([await banned(), (await ctl.json<{ reason: string }>('bans show client-id b')).reason], [['a', 'b'], 'lost'])
  })

  await context.test('pruning needs a confirmation, and spares what no file has created', async () => {
    await ctl.done('bans create client-id manual')
    const smaller = FILE.replace(ban('a'), '')
    await ctl.done('apply -f f', smaller)
    const unconfirmed = await ctl.run('apply -f f --prune', smaller)
    assert.deepEqual([unconfirmed.code, await banned()], [1, ['a', 'b', 'manual']])
    assert.match(unconfirmed.out, /^- ban 'client-id' 'a'\n {4}warning: 'a' is no longer banned$/m)
    await ctl.done('apply -f f --prune --yes', smaller)
    assert.deepEqual(await banned(), ['b', 'manual'])
    await ctl.done('bans create client-id a')
    await ctl.done('diff -f f --prune', smaller)
  })

  await context.test('pruning warns of a route that only the deletions together remove', async () => {
    const orders = '[[queues]]\nname = "orders"\narguments.x-dead-letter-exchange = "amq.fanout"'
    const queues = ['left', 'right'].map((name) => `[[queues]]\nname = "${name}"`)
    const bindings = ['left', 'right'].map((name) => `[[bindings]]\nsource = "amq.fanout"\ndestination = "${name}"`)
    await ctl.done('apply -f f', fileOf(orders, ...queues, ...bindings))
    const warnings = async (...kept: readonly string[]) =>
      (await ctl.run('diff -f f --prune', fileOf(orders, ...kept))).out.match(/the dead letters of queue 'orders'/g)?.length ?? 0
    assert.deepEqual([await warnings(...queues, ...bindings.slice(1)), await warnings(...queues)], [0, 1])
  })

  await context.test('a ban that has expired since the export is skipped', async () => {
    await ctl.done('diff -f f', fileOf(ban('old', 'until = 2020-01-01T00:00:00Z')))
  })

  await context.test('each changed item has an audit entry', async () => {
    const { data } = await ctl.api<{ data: { action: string; target: string }[] }>('GET', '/audit?limit=300')
    const entries = data.map(({ action, target }) => `${action} ${target}`)
    for (const entry of ['POST /rules /rules/plant', 'DELETE /bans /bans/client-id/a']) assert.ok(entries.includes(entry), entry)
  })
})
