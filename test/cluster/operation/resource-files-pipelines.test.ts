// SPDX-License-Identifier: Apache-2.0
// Schemas, topic settings and connectors in resource files: an export of one node is applied to an empty one.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { ctlOf } from '../node-ctl.ts'

const fileOf = (...tables: readonly string[]): string => ['version = 1', ...tables].join('\n')
const record = (name: string, type: string): string => JSON.stringify({ type: 'record', name, fields: [{ name: 'v', type }] })
const version = (text: string, more = ''): string => `{ type = "avro", schema = '${text}'${more} }`
const schema = (name: string, ...versions: readonly string[]): string =>
  `[[schemas]]\nname = "${name}"\nversions = [${versions.join(', ')}]`
const entry = (name: string, order: number, keys: string): string =>
  `[[topic-settings]]\nname = "${name}"\norder = ${order}\nsettings = { ${keys} }`

async function start(context: TestContext) {
  const settings = ['roles=meta,broker,engine', `admin.password=${PASSWORD}`]
  const { httpPort } = (await MetaCluster.start(context, { nodes: 1, isAlone: true, settings })).process(1)
  const ctl = await ctlOf(httpPort)
  const registry = async (method: string, path: string, body?: object) => {
    const headers = { authorization: `Bearer ${ctl.token}`, 'content-type': 'application/json' }
    const response = await fetch(`http://127.0.0.1:${httpPort}/registry${path}`, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    })
    const reply = (await response.json()) as { id: number; schema: string }
    assert.ok(response.ok, JSON.stringify(reply))
    return reply
  }
  const refusalOf = async (line: string, file?: string): Promise<string> => {
    const { code, err } = await ctl.run(line, file)
    assert.notEqual(code, 0, line)
    return err
  }
  return { ...ctl, port: httpPort, registry, refusalOf }
}

test('schemas, topic settings and connectors in resource files', async (context) => {
  const [source, target] = await Promise.all([start(context), start(context)])

  await context.test('an export restores ids, numbers, soft deletions and mutual references in a read-only registry', async () => {
    const register = (subject: string, text: string, references: object[] = []) =>
      source.registry('POST', `/subjects/${subject}/versions`, { schema: text, references })
    await source.registry('PUT', '/config', { compatibility: 'NONE' })
    await register('gone', '"bytes"')
    await register('a', record('A', 'int'))
    await register('b', record('B', 'A'), [{ name: 'A', subject: 'a', version: 1 }])
    await register('a', record('C', 'B'), [{ name: 'B', subject: 'b', version: 1 }])
    const { id } = await register('a', '"string"')
    await source.registry('DELETE', '/subjects/a/versions/3')
    await source.done('schemas delete gone --yes')
    await source.registry('PUT', '/config/unborn', { compatibility: 'FULL', normalize: true })
    await source.done('schema-registry put --mode readonly')
    await source.done('topic-settings put plant schema=a filter=plant/#')
    const exported = await source.done('export')

    // The new schema must not take an id that a later item has.
    await target.done('apply -f f', `${exported}\n${schema('0-new', version('"long"'))}`)
    await target.done('diff -f f', exported)
    assert.equal((await target.registry('GET', `/schemas/ids/${id}`)).schema, '"string"')
    assert.equal((await target.registry('GET', '/subjects/0-new/versions/1')).id, id + 1)
    assert.equal((await target.done('export')).replace(/\[\[schemas\]\]\nname = "0-new".*?(?=\[\[schemas\]\])/s, ''), exported)
  })

  await context.test('a hand-written schema keeps its ids, and can only grow compatibly', async () => {
    const [first, second] = [version(record('R', 'int')), version(record('R', 'long'))]
    await target.done('apply -f f', fileOf(schema('r', first)))
    const { id } = await target.registry('GET', '/subjects/r/versions/1')
    await target.done('apply -f f', fileOf(schema('r', first, second)))
    await target.done('diff -f f', fileOf(schema('r', first, second)))
    assert.equal((await target.registry('GET', '/subjects/r/versions/1')).id, id)
    for (const [versions, problem] of [
      [[version(record('R', 'float')), second], /f:\d+: .*version 1 is stored with another schema/],
      [[second], /the stored version 1 is missing/],
      [[version(record('R', 'int'), ', id = 99'), second], /version 1 has the id/],
      [[first, second, version(record('R', 'string'))], /cannot read the data of the earlier version/],
      [[first, second, version('"double"', ', id = 2')], /another schema has the id 2/],
      [[first, second, version('{')], /versions\.2\.schema/],
    ] as const)
      assert.match(await target.refusalOf('apply -f f', fileOf(schema('r', ...versions))), problem)
  })

  await context.test('topic settings change together, so two entries can swap their filters', async () => {
    await target.done('apply -f f', fileOf(entry('x', 1, 'filter = "x/#"'), entry('y', 2, 'filter = "y/#"')))
    const swapped = fileOf(entry('x', 1, 'filter = "y/#"'), entry('y', 2, 'max_qos = 1, filter = "x/#"'))
    await target.done('apply -f f --yes', swapped)
    await target.done('diff -f f', swapped)
    assert.match(await target.refusalOf('apply -f f', fileOf(entry('z', 0, 'filter = "z", schema = "none"'))), /schema 'none' is neither/)
  })

  await context.test('a connector keeps its secrets and its paused state, and no secret is shown', async () => {
    const hook = (token: string, more = '') =>
      fileOf(
        `[[connectors]]\nname = "hook"\n${more}\n[connectors.settings]\nurl = "http://127.0.0.1:${target.port}/?key=${token}"\nfilter = "hook/#"\ntype = "http"`,
      )
    assert.match(await target.refusalOf('apply -f f', hook('…')), /f:\d+: .*url: "…" stands for a hidden secret/)
    const printed = [await target.done('apply -f f', hook('secret-1', 'isPaused = true'))]
    for (const token of ['secret-1', '…']) await target.done('diff -f f', hook(token, 'isPaused = true'))
    assert.equal((await target.json<{ state: string }>('connectors show hook')).state, 'paused')

    const rotation = await target.run('diff -f f', hook('secret-2', 'isPaused = true'))
    assert.equal(rotation.code, 3, rotation.err)
    await target.done('apply -f f', hook('…'))
    await target.done('diff -f f', hook('secret-1'))
    printed.push(rotation.out, await target.done('export'), JSON.stringify(await target.api('GET', '/audit?limit=50')))
    assert.doesNotMatch(printed.join(), /secret-/)
  })

  await context.test('a schema or version that a connector decodes with stays', async () => {
    const decoder = '[[connectors]]\nname = "copy"\nsettings = { type = "file", file = "copy", filter = "copy", decode = "d:1" }'
    const text = record('D', 'int')
    await target.done('apply -f f', fileOf(decoder, schema('d', version(text), version(record('D', 'long')))))
    await target.done('schema-registry put')
    for (const line of ['schemas delete d', 'schemas delete-version d 1'])
      assert.match(await target.refusalOf(`${line} --yes`), /the connector 'copy' decodes with version 1 of the schema 'd'/)
    await target.done('schemas delete-version d 2 --yes')
  })

  await context.test('many items are written in batches', async () => {
    const items = Array.from({ length: 200 }, (_, at) => [
      schema(`s${at}`, version(record(`S${at % 150}`, 'int'))),
      entry(`t${at}`, 5, `filter = "many/${at}", schema = "s${at}"`),
    ])
    await target.done('apply -f f --yes', fileOf(...items.flat()))
    await target.done('diff -f f', fileOf(...items.flat()))
    const ids = await Promise.all(items.map(async (_, at) => (await target.registry('GET', `/subjects/s${at}/versions/1`)).id))
    assert.equal(new Set(ids).size, 150)
  })
})
