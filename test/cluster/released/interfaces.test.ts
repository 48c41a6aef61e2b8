// SPDX-License-Identifier: Apache-2.0
// Lists the public names of the latest release and of today's program in the same way, and requires that only the intended ones are gone.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { Kind } from '#base/config/key'
import { removalOf } from '#base/config/removed-keys'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchWithNames } from '../process-figures.ts'
import { chooseListeners, listenerSettings, ProtocolTraffic } from '../protocol-traffic.ts'
import { EXECUTABLE, ServerProcess } from '../server-process.ts'
import { PREVIOUS_RELEASE } from './commits.ts'
import { fieldsOf, type JsonSchema, type OpenApiDocument, operationsOf, outlineOf } from './open-api-names.ts'
import { buildReleased } from './program.ts'

type Names = readonly string[]

const RELEASED = buildReleased(PREVIOUS_RELEASE, { withModules: true }).executable
const HELP_PAGES = ['', 'pub', 'sub', 'bench', 'ctl cluster', 'import mosquitto', 'import emqx', 'import retained']

/** The intended removals, each with all names that continue it, such as options and labels. The upgrade page gives the replacements. */
const REMOVED: Names = [
  ...['groups', 'logs', 'moves', 'node', 'rules', 'shared-groups'],
  ...['connectors', 'permissions', 'policies', 'topic-permissions', 'topic-settings'].map((noun) => `${noun} set`),
  ...['kafka-topics', 'rocketmq-groups', 'tenants', 'vhosts'].map((noun) => `${noun} set`),
  ...['config get', 'connections kick', 'kafka-connections kick', 'connectors replay', 'links replay', 'kafka-topics produce'],
  ...['me password', 'schemas add', 'schemas compatibility', 'sessions end', 'tenants replace', 'cluster defaults'],
  // An update without `settings` still changes none.
  ...['connector \\S+\\.hops_max defaults to 1', 'patch \\S+/tenants/\\S+ request .* defaults to \\{\\}'],
  '.*\\.(heldUntil|suspendedUntil|exemption)',
  ...['meta_commands_total', 'meta_entries_total', 'meta_retained_messages'],
  ...['hits', 'misses'].flatMap((kind) => [`robustmq_engine_entry_${kind}`, `robustmq_raft_log_index_page_${kind}`]),
]
const IS_REMOVED = new RegExp(
  `^(ctl |# TYPE )?(${REMOVED.join('|')})($|[ :{])|^\\w+ \\S+/cluster/defaults|^get \\S+/stats .*\\.mqttOnlyNodes| = ignored_setting$`,
)

/** `name` is relative to the root of the executable's package. */
const fileOf = (executable: string, name: string): URL => new URL(`../../${name}`, pathToFileURL(executable))
const read = (executable: string, name: string): string => readFileSync(fileOf(executable, name), 'utf8')
const load = <Module>(executable: string, name: string): Promise<Module> => import(fileOf(executable, `dist/${name}.js`).href)

/** A choice, 'NAME = VALUE', is also kept by 'NAME = *', which accepts any value. */
function assertKept(context: TestContext, released: Names, today: Names): void {
  assert.ok(released.length > 0, 'the release has such names')
  const kept = new Set(today)
  assert.deepEqual(
    today.filter((name) => IS_REMOVED.test(name)),
    [],
    'these are listed as removed',
  )
  const wanted = [...new Set(released)].filter((name) => !IS_REMOVED.test(name))
  const gone = wanted.filter((name) => !kept.has(name) && !kept.has(name.replace(/ = .*/, ' = *')))
  assert.ok(gone.length === 0, `gone since the release:\n${gone.join('\n')}`)
  context.diagnostic(`${wanted.length} names are kept`)
}

/**
 * Leaves out the keys that are refused with their replacement. Also tries the release's choices, because a value such as a former
 * maximum can stay valid without being listed.
 */
async function configurationKeys(executable: string, released: Names = []): Promise<Names> {
  const releasedWords = released.flatMap((name) => name.split(' = ').slice(1))
  const { SCHEMA, keysOf, tablesOf } = await load<typeof import('#base/config/schema')>(executable, 'src/base/config/schema')
  const withChoices = (path: string, kind: Kind<unknown>): Names => [
    path,
    ...Array.from(kind.expected.matchAll(/"([\w-]+)"/g), ([, word = '']) => word)
      .concat(releasedWords)
      .filter((word) => kind.parseText(word) !== undefined)
      .map((word) => `${path} = ${word}`),
  ]
  return [
    ...keysOf(SCHEMA)
      .filter(({ path }) => removalOf(path) === undefined)
      .flatMap(({ path, key }) => [...withChoices(path, key), ...(key.reload ? [`${path} reloads`] : [])]),
    ...tablesOf(SCHEMA).flatMap(({ path, tables }) =>
      Object.entries(tables.columns)
        .filter(([name]) => removalOf(name) === undefined)
        .flatMap(([name, column]) => withChoices(`${path}.${name}`, column)),
    ),
  ]
}

/** The commands that accept --yes. Help and completion offer it only for those that ask a question. */
async function commandsWithYes(executable: string): Promise<Names> {
  const { COMMANDS } = await load<typeof import('../../../src/cli/admin/commands.ts')>(executable, 'src/cli/admin/commands')
  const { parseCommandLine } = await load<typeof import('../../../src/cli/admin/command-line.ts')>(executable, 'src/cli/admin/command-line')
  const problemOf = (line: string): string | undefined => (parseCommandLine(line.split(' ')) as { problem?: string }).problem
  return COMMANDS.map(({ words }) => words).filter((words) => problemOf(`${words} --yes`) === problemOf(words))
}

async function ctlCommands(executable: string): Promise<Names> {
  const { COMMANDS } = await load<typeof import('../../../src/cli/admin/commands.ts')>(executable, 'src/cli/admin/commands')
  const { optionsOf } = await load<typeof import('../../../src/cli/admin/command-line.ts')>(executable, 'src/cli/admin/command-line')
  const withYes = await commandsWithYes(executable)
  return COMMANDS.flatMap((command) =>
    [
      ...(withYes.includes(command.words) ? ['--yes', '--yes = *'] : []),
      ...command.operands.map((_, at) => `operand ${at + 1}`),
      ...optionsOf(command).flatMap(({ names, type }) => [
        ...names,
        ...(Array.isArray(type) ? type : ['*']).map((choice) => `${names.at(-1)} = ${choice}`),
      ]),
      ...command.columns.map(({ heading, path }) => `column ${heading} ${path}`),
    ].map((name) => `${command.words}: ${name}`),
  )
}

async function outputOf(executable: string, line: string): Promise<string> {
  const command = await ServerProcess.run(line.trim().split(' '), executable)
  assert.equal(await command.exited, 0, command.stderr)
  return command.stdout
}

async function commandLineWords(executable: string): Promise<Names> {
  const completions = [...(await outputOf(executable, 'ctl completion bash')).matchAll(/'(.*)'\) words='(.*)'/g)]
  const names = completions.flatMap(([, command, words = '']) => words.split(' ').map((word) => `${command} ${word}`))
  // A command may be accepted without being offered.
  for (const [, prefix = ''] of completions) names.push(prefix)
  for (const words of await commandsWithYes(executable)) names.push(`ctl ${words} --yes`)
  for (const page of HELP_PAGES)
    for (const [word] of (await outputOf(executable, `${page} --help`)).matchAll(/(?<=[\s[])--?[a-z][\w-]*|robustmq [a-z]+/gi))
      names.push(`${page} ${word}`)
  return names
}

async function errorCodes(executable: string): Promise<Names> {
  const { ERROR_CODES } = await load<typeof import('#base/error-code')>(executable, 'src/base/error-code')
  return Object.values(ERROR_CODES).map(({ name, number, http }) => `${name} ${number} ${http}`)
}

async function packageExports(executable: string): Promise<Names> {
  const { bin, exports, scripts } = JSON.parse(read(executable, 'package.json')) as Record<string, object>
  return [
    ...Object.entries({ bin, exports, scripts }).flatMap(([kind, names = {}]) => Object.keys(names).map((name) => `${kind} ${name}`)),
    ...(read(executable, 'dist/roles/embed/start-node.js').match(/(?<=^export (async )?\w+ )\w+/gm) ?? []),
    ...(read(executable, 'roles/embed/api.d.cts').match(/^export (declare )?\w+ \w+|^ +(readonly )?\w+\??(?=[:(])/gm) ?? []),
  ]
}

for (const [what, list] of Object.entries({
  'configuration keys and their choices': configurationKeys,
  'ctl commands, options and columns': ctlCommands,
  'subcommands and flags': commandLineWords,
  'error codes': errorCodes,
  'package exports': packageExports,
}))
  test(`the released ${what} are kept`, async (context) => {
    const released = await list(RELEASED)
    assertKept(context, released, await list(EXECUTABLE, released))
  })

const fetchText = async ({ httpPort }: ServerProcess, path: string): Promise<string> =>
  (await fetch(`http://127.0.0.1:${httpPort}${path}`, { headers: { connection: 'close' } })).text()

async function apiNames(node: ServerProcess): Promise<Names> {
  const api = await ConnectorApi.login(node.httpPort)
  const { data } = (await api.ask('GET', '/connector-types')) as { data: { type: string; settings: JsonSchema }[] }
  return [
    ...operationsOf(JSON.parse(await fetchText(node, '/api/openapi.json')) as OpenApiDocument),
    ...data.flatMap(({ type, settings }) => fieldsOf(`connector ${type}`, settings, {})),
  ]
}

/** Each metric with its type, and with each of its label names. */
async function exposedMetrics(node: ServerProcess): Promise<Names> {
  return (await fetchWithNames(node, '/metrics')).text.split('\n').flatMap((line) => {
    if (line.startsWith('# TYPE')) return [line, line.split(' ')[2] ?? '']
    const [, name, labels = ''] = /^(\w+)\{(.*)\}/.exec(line) ?? []
    return Array.from(labels.matchAll(/(\w+)="/g), ([, label]) => `${name}{${label}}`)
  })
}

/** Includes the metrics of features that are switched off. */
const declaredMetrics = (executable: string): Names =>
  ['src', 'roles'].flatMap((directory) =>
    readdirSync(fileOf(executable, directory), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.ts'))
      .flatMap((name) => read(executable, `${directory}/${name}`).match(/(?<=')robustmq_\w+(?=')/g) ?? []),
  )

async function startWithTraffic(context: TestContext, executable: string, isAlone: boolean): Promise<ServerProcess> {
  const listeners = await chooseListeners()
  const settings = ['roles=meta,broker,engine', `admin.password=${PASSWORD}`, ...listenerSettings(listeners)]
  const node = (await MetaCluster.start(context, { nodes: 1, isAlone, executable, settings })).process(1)
  const traffic = new ProtocolTraffic(context, 'names', () => [{ ...listeners, process: node }])
  await (await ConnectorApi.login(node.httpPort)).set('copy', { type: 'file', filter: 'names-mqtt', file: 'copy' })
  await traffic.progress()
  await traffic.verify()
  return node
}

for (const isAlone of [true, false])
  test(isAlone ? 'a standalone node' : 'a member of a cluster', async (context) => {
    const [released, today] = await Promise.all([
      startWithTraffic(context, RELEASED, isAlone),
      startWithTraffic(context, EXECUTABLE, isAlone),
    ])
    await context.test('keeps the released routes, fields and connector settings', async (step) =>
      assertKept(step, await apiNames(released), await apiNames(today)),
    )
    if (isAlone)
      await context.test('has the API of the golden document, which UPDATE_GOLDEN=1 rewrites', async () => {
        const outline = outlineOf(JSON.parse(await fetchText(today, '/api/openapi.json')) as OpenApiDocument)
        const golden = fileOf(EXECUTABLE, 'test/cluster/released/open-api.txt')
        if (process.env['UPDATE_GOLDEN'] === '1') writeFileSync(golden, outline)
        assert.deepEqual(outline.split('\n'), readFileSync(golden, 'utf8').split('\n'))
      })
    await context.test('keeps the released metrics and labels', async (step) => {
      const exposed = await exposedMetrics(released)
      await eventually(async () => assertKept(step, exposed, await exposedMetrics(today)), { intervalMs: 1000 })
      assertKept(step, declaredMetrics(RELEASED), [...declaredMetrics(EXECUTABLE), ...(await exposedMetrics(today))])
    })
  })
