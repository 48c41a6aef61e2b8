// SPDX-License-Identifier: Apache-2.0
// Commands that ask the admin API: what they send, what they show, and how they fail. No socket is opened.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Shell } from '#cli'
import { bodyOf, shellOf } from './fake-shell.ts'

describe('requests of ctl', () => {
  it('operands and options map to the request, and path parameters are encoded', async () => {
    const { run, sent, output } = shellOf([])
    assert.equal(await run('clients', 'disconnect', '--', '-a/b?#%'), 0)
    assert.deepEqual([sent[0]?.method, sent[0]?.url], ['DELETE', 'http://node:1/api/v1/clients/-a%2Fb%3F%23%25'])
    assert.equal(output.out, 'client -a/b?#% is disconnected\n')
    await run('publish', 'a', 'm', '--qos=1', '--retain', '--user-property', 'x=1', '--user-property', 'x=2=3')
    const userProperties = [
      ['x', '1'],
      ['x', '2=3'],
    ]
    assert.deepEqual(bodyOf(sent[1]), { topic: 'a', payload: 'm', qos: 1, retain: true, properties: { userProperties } })
    await run('topic-settings', 'put', 's', 'filter=a/#', 'max_age=1h', 'partitions=2')
    assert.deepEqual(bodyOf(sent[2]), { settings: { filter: 'a/#', max_age: '1h', partitions: 2 } })
    await run('acl-rules', 'put', 'r', 'deny', 'publish', 'a', 'b/#', '--user', 'ann', '--qos', '1', '--no-retain')
    assert.deepEqual(bodyOf(sent[3]), {
      permission: 'deny',
      action: 'publish',
      topics: ['a', 'b/#'],
      users: ['ann'],
      qos: [1],
      retain: false,
    })
  })

  it('a noun without a verb accepts the arguments of its list command', async () => {
    const { run, sent, output } = shellOf([1, 2, 3].map(() => ({ data: [], meta: {} })))
    assert.equal(await run('messages', 'a/b', '--limit', '5'), 0, output.err)
    assert.equal(await run('subscriptions', '--topic', 'a/b'), 0, output.err)
    assert.equal(await run('clients', '--username', 'ann'), 0, output.err)
    assert.deepEqual(
      sent.map(({ url }) => url.replace('http://node:1/api/v1/', '')),
      ['messages?topic=a%2Fb&limit=5', 'subscriptions?topic=a%2Fb&limit=100', 'clients?username=ann&limit=100'],
    )
    assert.equal(await run('clients', 'ann'), 2)
  })

  it('a password is prompted for, and never passed as an argument', async () => {
    const { run, sent, output } = shellOf([{ username: 'ann' }])
    assert.equal(await run('users', 'create', 'ann', '--allow-anonymous'), 0)
    assert.deepEqual(bodyOf(sent[0]), { username: 'ann', password: 'secret-1', allowAnonymous: true })
    assert.equal(await run('users', 'update', 'ann', '--password=secret-2'), 2)
    assert.match(output.err, /--password takes no value: the command prompts for the password/)
  })

  it('pages are followed up to the limit', async () => {
    const page = (from: number, count: number, next?: string) => ({
      data: Array.from({ length: count }, (_, at) => ({ clientId: `c${from + at}` })),
      meta: { next, total: 1600 },
    })
    const { run, sent, output } = shellOf([page(0, 1000, 'n1'), page(1000, 500, 'n2')])
    assert.equal(await run('clients', '--limit', '1500', '-o', 'json'), 0)
    assert.deepEqual(
      sent.map(({ url }) => url.split('?')[1]),
      ['limit=1000', 'limit=500&after=n1'],
    )
    assert.equal((JSON.parse(output.out) as unknown[]).length, 1500)
    assert.match(output.err, /there are more, 1600 in all/)
  })
})

describe('output of ctl', () => {
  it('paging continues past an empty page while the node returns a cursor', async () => {
    const { run, sent, output } = shellOf([
      { data: [], meta: { next: 'n1' } },
      { data: [{ clientId: 'late' }], meta: {} },
    ])
    assert.equal(await run('subscriptions', 'list', '--topic', 'a'), 0)
    assert.equal(sent.length, 2)
    assert.match(output.out, /^late /m)
  })

  it('events are streamed one per line, however the bytes are split', async () => {
    const event = { time: '2026-01-31T09:30:00Z', kind: 'refused', clientId: 'a\x1b[2J', details: { reason: 'why' } }
    const text = `: \n\ndata: ${JSON.stringify(event)}\n\ndata: ${JSON.stringify({ ...event, clientId: undefined })}\n\n`
    const { run, output } = shellOf([], {
      send: async ({ onEvents }) => {
        for (const character of text) onEvents?.(character)
        return { kind: 'answered', status: 200, contentType: 'text/event-stream', body: '' }
      },
    })
    assert.equal(await run('events'), 0)
    assert.equal(output.out, '2026-01-31 09:30:00Z  refused  a\\x1b[2J  reason=why\n2026-01-31 09:30:00Z  refused  reason=why\n')
    assert.equal(output.err, 'the node has ended the stream\n')
    const lost = shellOf([], {
      send: async ({ onEvents }) => {
        onEvents?.(': \n\n')
        return { kind: 'failed', reason: 'ECONNRESET' }
      },
    })
    assert.equal(await lost.run('events'), 1)
    assert.match(lost.output.err, /the connection to .* is lost \(ECONNRESET\)/)
  })

  it('untrusted text is escaped: no control character reaches the terminal, and JSON output round-trips', async () => {
    const clientId = 'a\x1b[2J\nb\x9b31m\u202e\u2028\u200b\x7f'
    const list = { data: [{ clientId }], meta: {} }
    const table = shellOf([list])
    await table.run('clients')
    assert.match(table.output.out, /^CLIENT .*\na\\x1b\[2J\\nb\\x9b31m\\u202e\\u2028\\u200b\\x7f .*\n$/)
    const json = shellOf([list])
    await json.run('clients', '--output', 'json')
    assert.match(json.output.out, /^[ -~\n]+$/)
    assert.equal((JSON.parse(json.output.out) as { clientId: string }[])[0]?.clientId, clientId)
    const record = shellOf([{ clientId, [clientId]: [clientId] }])
    await record.run('clients', 'show', 'a')
    assert.match(record.output.out, /^[ -~\n]+$/)
    const failure = shellOf([{ status: 404, code: 'not-found', detail: clientId }])
    assert.equal(await failure.run('clients', 'show', clientId), 1)
    assert.match(failure.output.err, /^[ -~]+\n$/)
  })

  it('the column of Kafka keys appears with the first page that has one', async () => {
    const { run, output } = shellOf([
      { data: [{ topic: 'a' }], meta: { next: 'n' } },
      { data: [{ topic: 'b', kafka: { key: 'k1' } }], meta: {} },
    ])
    await run('messages', '#')
    assert.match(output.out, /^TOPIC .*PAYLOAD\na .*\nTOPIC .*KEY\nb .*k1\n$/)
  })

  it('a table fits the terminal: long cells are cut, then the last columns are left out', async () => {
    for (const columns of [120, 80, 40, 10]) {
      const { run, output } = shellOf([{ data: [{ clientId: 'c'.repeat(200), address: '世'.repeat(50), username: 'u' }], meta: {} }], {
        columns,
      })
      await run('clients')
      for (const line of output.out.split('\n')) assert.ok(line.length + (line.match(/世/g)?.length ?? 0) <= columns, line)
      assert.match(output.out, /c…/)
    }
  })
})

describe('failures of ctl', () => {
  it('mistyped words get a suggestion, and no request is sent', async () => {
    const cases: readonly (readonly [string, RegExp])[] = [
      ['', /ctl needs a command/],
      ['client', /did you mean ctl clients\?/],
      ['clients kick x', /did you mean ctl clients disconnect\?/],
      ['client', /^.*\nSee robustmq ctl --help\n$/],
      ['connectors create x', /did you mean ctl connectors put\?/],
      ['sessions rm x', /did you mean ctl sessions delete\?/],
      ['kafka-topics consume x', /did you mean ctl messages\?/],
      ['queues create q ttl', /^robustmq: argument 2: expected NAME=VALUE/],
      ['connectors put x', /KEY=VALUE arguments, or with --file/],
      ['clients show', /clients show takes CLIENT-ID/],
      ['clients list --usrname x', /did you mean --username\?/],
      ['publish a', /takes TOPIC MESSAGE/],
      ['publish a hello world', /quote values that contain spaces/],
      ['operators create x boss', /ROLE: expected one of viewer, operator, admin/],
      ['clients --limit 0', /--limit takes a number from 1/],
    ]
    for (const [line, words] of cases) {
      const { run, sent, output } = shellOf([])
      assert.equal(await run(...line.split(' ').filter(Boolean)), 2, line)
      assert.match(output.err, words)
      assert.equal(sent.length, 0)
    }
  })

  it('a field rejected by the API is reported by its command-line name', async () => {
    const errors = [
      { field: 'body.qos', message: 'Invalid input' },
      { field: 'body.topic', message: 'too short' },
    ]
    const { run, output } = shellOf([{ status: 400, code: 'invalid', detail: '', errors }])
    assert.equal(await run('publish', '', 'x', '--qos', '7'), 2)
    assert.equal(output.err, 'robustmq: --qos: Invalid input\nrobustmq: TOPIC: too short\n')
  })

  it("creating the first user shows the API's required decision with the options that make it", async () => {
    const detail = 'this is the first user. 3 are connected: send the request again with "allowAnonymous": true'
    const { run, output } = shellOf([{ status: 409, code: 'conflict', detail }])
    assert.equal(await run('users', 'create', 'ann'), 1)
    assert.match(output.err, /3 are connected: repeat the command with --allow-anonymous .* --refuse-anonymous/)
  })

  it('a missing or unexpected response reports where the address was configured', async () => {
    for (const [reason, words] of [
      ['ECONNREFUSED', /nothing answers at http:\/\/node:1: is the node running\? .*--url or ROBUSTMQ_URL.*http_port/],
      ['HPE_INVALID_CONSTANT', /may be the port of MQTT/],
    ] as const) {
      const { run, output } = shellOf([], { send: async () => ({ kind: 'failed', reason }) })
      assert.equal(await run('nodes', 'show'), 1)
      assert.match(output.err, words)
    }
    const other = shellOf([200])
    assert.equal(await other.run('nodes', 'show'), 1)
    assert.match(other.output.err, /is not the admin API of RobustMQ/)
  })
})

describe('logins of ctl', () => {
  const accepted = { token: 'kept', expiresAt: '2026-01-31T11:00:00Z' }

  it('a login is kept for its address, and its token goes nowhere else', async () => {
    const { run, sent, output } = shellOf([accepted, {}, { status: 401, code: 'not-authenticated' }], { environment: {} })
    assert.equal(await run('login', 'ann', '--url', 'node:1/'), 0)
    assert.deepEqual(bodyOf(sent[0]), { username: 'ann', password: 'secret-1' })
    await run('nodes', 'show')
    assert.deepEqual([sent[1]?.url, sent[1]?.headers['authorization']], ['http://node:1/api/v1/node', 'Bearer kept'])
    assert.equal(await run('nodes', 'show', '--url', 'http://other:1'), 1)
    assert.equal(sent[2]?.headers['authorization'], undefined)
    assert.match(output.err, /you are not logged in: log in with: robustmq ctl login --url http:\/\/other:1/)
  })

  it("given only the node's configuration, ctl logs in with the generated password", async () => {
    const { run, sent } = shellOf([accepted, {}], { environment: {} })
    assert.equal(await run('nodes', 'show', '--config', 'c.toml'), 0)
    assert.deepEqual(bodyOf(sent[0]), { username: 'admin', password: 'drawn' })
    assert.deepEqual([sent[1]?.url, sent[1]?.headers['authorization']], ['http://configured:1/api/v1/node', 'Bearer kept'])
    await run('nodes', 'show', '--config', 'c.toml', '--url', 'http://other:1')
    assert.equal(sent.length, 3)
    assert.equal(sent[2]?.headers['authorization'], undefined, 'a password of this machine is not sent to another address')
  })
})

describe('ctl cluster split', () => {
  const status = (groups: number, state: string, rest = {}) => ({ data: [{ kind: 'data', groups, split: { state, to: 4 }, ...rest }] })

  it('prints each change of the progress, and outlasts an election', async () => {
    const moving = status(1, 'running', { step: { parent: 512, child: 513, phase: 'moving', movedRows: 2000 } })
    const election = { status: 503, code: 'not-leader', detail: 'no leader' }
    const failing = status(2, 'running', { problem: 'node 2 is retrying: \x1b[2J' })
    const { run, sent, output } = shellOf([moving, moving, election, failing, status(4, 'done')])
    assert.equal(await run('cluster', 'split', 'data', '--to', '4', '--force'), 0)
    assert.deepEqual(bodyOf(sent[0]), { kind: 'data', to: 4, force: true })
    assert.deepEqual(output.err.split('\n').slice(1, -1), [
      '1 of 4 data groups; splitting group 513 off 512: moving; 2000 rows moved',
      'progress is unknown: no leader',
      '2 of 4 data groups; node 2 is retrying: \\x1b[2J',
    ])
    assert.equal(output.out, 'the cluster has 4 data groups\n')
  })

  it('fails with the reason of a refusal, and says that the split continues if the login expires', async () => {
    const { run, output } = shellOf([{ status: 409, code: 'conflict', detail: 'not now' }, status(1, 'running'), { status: 401 }])
    assert.equal(await run('cluster', 'split', 'data', '--to', '4'), 1)
    assert.equal(output.err, 'robustmq: not now\n')
    assert.equal(await run('cluster', 'split', 'data', '--to', '4'), 1)
    assert.match(output.err, /robustmq: the split continues;/)
    assert.equal(await run('cluster', 'split', 'stripe', '--to', '4'), 2)
  })
})

describe('effects of a change', () => {
  const effects = [{ kind: 'data-loss', message: 'all of a\x1b is deleted', estimate: { messages: 3, bytes: 2048 } }]
  const warning = 'warning: all of a\\x1b is deleted (about 3 messages, 2.0 KiB)\n'
  const neverAsks = { confirm: () => assert.fail('it has asked') }

  it('a released command warns on standard error, keeps its output, and never asks', async () => {
    const { run, sent, output } = shellOf([{ purged: 3, effects }, { dryRun: true, effects }, 204], neverAsks)
    assert.deepEqual([await run('queues', 'purge', 'a'), await run('topics', 'delete', 'a')], [0, 0])
    assert.deepEqual(output, { out: 'purged  3\nthe messages of a are deleted\n', err: warning + warning })
    assert.deepEqual(
      sent.map(({ url }) => new URL(url).search),
      ['', '?dryRun=true', ''],
    )
  })

  it('a new command asks on a terminal, if there are effects and --yes is not given', async () => {
    const requestsOf = async (found: readonly object[], terminal: Partial<Shell>, ...options: string[]) => {
      const { run, sent } = shellOf([{ effects: found }, { effects: found }], terminal)
      const code = await run('topic-settings', 'update', 's', 'filter=a,b', '--unset', 'schema', '--unset', 'archive', ...options)
      assert.deepEqual(bodyOf(sent.at(-1)), { settings: { filter: 'a,b', schema: null, archive: null } })
      return [code, ...sent.map(({ url }) => (url.endsWith('?dryRun=true') ? 'dry run' : 'change'))]
    }
    assert.deepEqual(await requestsOf(effects, { confirm: async () => false }), [1, 'dry run'])
    assert.deepEqual(await requestsOf(effects, { confirm: async () => true }), [0, 'dry run', 'change'])
    assert.deepEqual(await requestsOf([], neverAsks), [0, 'dry run', 'change'])
    assert.deepEqual(await requestsOf(effects, neverAsks, '--yes'), [0, 'change'])
    assert.deepEqual(await requestsOf(effects, {}), [0, 'change'])
  })

  it('--dry-run sends only the dry run', async () => {
    const { run, sent, output } = shellOf([{ dryRun: true, effects }])
    assert.equal(await run('--dry-run', 'topics', 'delete', 'a', '--yes'), 0)
    assert.deepEqual(
      [output.out, sent.map(({ url }) => new URL(url).search)],
      [`${warning}dry run: nothing was changed\n`, ['?dryRun=true']],
    )
  })

  it('a node without dry runs gets the change, but not with --dry-run', async () => {
    const refusal = { status: 400, errors: [{ field: 'query', message: 'Unrecognized key: "dryRun"' }] }
    const { run, sent, output } = shellOf([refusal, 204, refusal])
    assert.deepEqual([await run('topics', 'delete', 'a'), output.err], [0, ''])
    assert.deepEqual([await run('topics', 'delete', 'a', '--dry-run'), sent.length], [1, 3])
    assert.match(output.err, /older version.*nothing was changed/)
  })
})

it('backups now waits longer than the default minute, because a point may have much to upload', async () => {
  const { sent, run } = shellOf([{ id: '1-0a' }])

  assert.equal(await run('backups', 'now'), 0)
  assert.ok((sent[0]?.idleTimeoutMs ?? 0) > 60_000)
})
