// SPDX-License-Identifier: Apache-2.0
// `robustmq pub` and `robustmq sub` on a real node, with the commands of Mosquitto at the other end where they are installed.
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const EXECUTABLE = fileURLToPath(new URL('../../../roles/robustmq.cjs', import.meta.url))
const withoutMosquitto = spawnSync('mosquitto_pub', ['--version']).error !== undefined && 'there is no mosquitto_pub command here'

interface Outcome {
  readonly code: number | null
  readonly stdout: Buffer
  readonly stderr: string
}

const endings: (() => Promise<void> | void)[] = []
let directory: string
let node: ServerProcess

before(async () => {
  directory = temporaryDirectory({ after: (end) => void endings.unshift(end) })
  node = await ServerProcess.start({ directory })
  endings.unshift(() => node.kill())
})

after(async () => {
  for (const end of endings) await end()
})

function start(
  command: string,
  words: readonly string[],
  input = '',
): { readonly child: ChildProcess; readonly outcome: Promise<Outcome> } {
  const child = spawn(command, words, { stdio: 'pipe' })
  const [out, err]: [Buffer[], Buffer[]] = [[], []]
  child.stdout.on('data', (chunk: Buffer) => void out.push(chunk))
  child.stderr.on('data', (chunk: Buffer) => void err.push(chunk))
  child.stdin.on('error', () => undefined)
  child.stdin.end(input)
  const outcome = once(child, 'close').then(([code]) => ({
    code: code as number | null,
    stdout: Buffer.concat(out),
    stderr: Buffer.concat(err).toString(),
  }))
  return { child, outcome }
}

const robustmq = (verb: 'pub' | 'sub', words: readonly string[], input?: string) =>
  start(process.execPath, [EXECUTABLE, verb, '-p', String(node.port), ...words], input)

async function done(running: { readonly outcome: Promise<Outcome> }): Promise<Buffer> {
  const { code, stdout, stderr } = await running.outcome
  assert.equal(code, 0, stderr)
  return stdout
}

/** Creates an offline session that receives everything published from now on. */
async function subscribed(id: string, filter: string): Promise<(...words: string[]) => Promise<Buffer>> {
  const words = ['-i', id, '-c', '-q', '1', '-t', filter]
  await done(robustmq('sub', [...words, '-E']))
  return (...more) => done(robustmq('sub', [...words, ...more]))
}

describe('robustmq pub and sub', () => {
  it('carry all properties of a message', async () => {
    const read = await subscribed('properties', 'props/#')
    const properties = ['--content-type', 'text/plain', '--response-topic', 'answers/1', '--correlation-data', 'c-1', '--expiry', '600']
    const more = [
      '--user-property',
      'a=1',
      '--user-property',
      'a=2',
      '-D',
      'publish',
      'user-property',
      'b',
      '3',
      '-pf',
      '1',
      '--topic-alias',
      '1',
    ]
    await done(robustmq('pub', ['-t', 'props/x', '-m', 'hello', '-q', '1', ...properties, ...more]))
    const message = JSON.parse((await read('-C', '1', '-o', 'json')).toString())
    assert.ok(message.expiry > 500 && message.expiry <= 600)
    assert.deepEqual([message.topic, message.payload, message.payloadEncoding, message.qos], ['props/x', 'hello', 'text', 1])
    assert.deepEqual(message.properties, {
      contentType: 'text/plain',
      responseTopic: 'answers/1',
      correlationData: Buffer.from('c-1').toString('base64'),
      userProperties: [
        ['a', '1'],
        ['a', '2'],
        ['b', '3'],
      ],
    })
  })

  it('set a will message with its own properties, and announce their limits', async () => {
    const read = await subscribed('heir', 'wills/#')
    await done(robustmq('pub', ['-t', 'alive', '-m', 'x', '-r']))
    const will = ['--will-topic', 'wills/a', '--will-payload', 'gone', '--will-qos', '1', '--will-content-type', 'text/plain']
    const limits = ['--receive-maximum', '5', '--maximum-packet-size', '1000']
    const dying = robustmq('sub', ['-t', 'alive', ...will, '--will-user-property', 'a=1', ...limits])
    await once(dying.child.stdout as NodeJS.ReadableStream, 'data')
    dying.child.kill('SIGKILL')
    const { payload, properties } = JSON.parse((await read('-C', '1', '-o', 'json')).toString())
    assert.deepEqual([payload, properties], ['gone', { contentType: 'text/plain', userProperties: [['a', '1']] }])
  })

  it('publish lines and files, and leave messages beyond the requested count on the broker', async () => {
    const read = await subscribed('lines', 'lines')
    await done(robustmq('pub', ['-t', 'lines', '-q', '1', '-l'], 'one\ntwo\r\nthree'))
    const file = join(directory, 'payload')
    writeFileSync(file, 'fo\0ur')
    await done(robustmq('pub', ['-t', 'lines', '-q', '1', '-f', file]))
    assert.equal((await read('-C', '1')).toString(), 'one\n')
    assert.equal((await read('-C', '3', '-v', '--raw', '-N')).toString(), 'lines twolines threelines fo\0ur')
  })

  it('escape terminal control characters unless raw bytes are requested', async () => {
    const text = 'a\x1b[2J\x9b31m\u202eb\tc\nd\u{1f600}'
    await done(robustmq('pub', ['-t', 'steer', '-r', '-m', text]))
    assert.equal((await done(robustmq('sub', ['-t', 'steer', '-C', '1']))).toString(), 'a\\x1b[2J\\x9b31m\\u202eb\tc\nd\u{1f600}\n')
    assert.equal((await done(robustmq('sub', ['-t', 'steer', '-C', '1', '--raw']))).toString(), `${text}\n`)
    const formatted = (await done(robustmq('sub', ['-t', 'steer', '-C', '1', '-F', '%t %p %l']))).toString()
    assert.equal(formatted, `steer a\\x1b[2J\\x9b31m\\u202eb\tc\nd\u{1f600} ${Buffer.byteLength(text)}\n`)
    writeFileSync(join(directory, 'bytes'), Buffer.of(0xff, 0x41, 0x1b))
    await done(robustmq('pub', ['-t', 'steer', '-r', '-f', join(directory, 'bytes')]))
    assert.equal((await done(robustmq('sub', ['-t', 'steer', '-C', '1']))).toString(), '\\xffA\\x1b\n')
  })

  it('reconnect after the node restarts', async () => {
    const own = join(directory, 'restarted')
    mkdirSync(own)
    const first = await ServerProcess.start({ directory: own })
    const words = ['-p', String(first.port), '-t', 'again', '-q', '1']
    const publish = (text: string) => done(start(process.execPath, [EXECUTABLE, 'pub', ...words, '-r', '-m', text]))
    await publish('before')
    const { child } = start(process.execPath, [EXECUTABLE, 'sub', ...words, '-i', 'reader', '-c'])
    endings.unshift(() => void child.kill())
    const printed = child.stdout as NodeJS.ReadableStream
    const lost = once(child.stderr as NodeJS.ReadableStream, 'data')
    await once(printed, 'data')
    await first.stop()
    assert.match(String(await lost), /reconnecting/)
    const second = await ServerProcess.start({ directory: own, settings: [`mqtt.tcp_port=${first.port}`] })
    endings.unshift(() => second.kill())
    const texts: string[] = []
    const isDone = new Promise<void>((resolve) => {
      printed.on('data', (chunk: Buffer) => {
        texts.push(...chunk.toString().trimEnd().split('\n'))
        if (texts.at(-1) === 'after') resolve()
      })
    })
    await publish('after')
    await isDone
    // The client may have resubscribed before the retained message was replaced.
    assert.ok(texts.slice(0, -1).every((text) => text === 'before'))
  })

  it('report errors and exit with a failure code', async () => {
    for (const [verb, words, code, problem] of [
      ['pub', ['-t', 'a'], 2, /pub takes one of -m TEXT, -f FILE, -s, -l, -n/],
      ['pub', ['-t', 'a/#', '-m', 'x'], 2, /not a valid topic/],
      ['pub', ['-t', 'a', '-m', 'x', '--retian'], 2, /did you mean --retain\?/],
      ['sub', ['-t', 'a', '-q', '3'], 2, /-q: expected one of 0, 1, 2/],
      ['sub', ['-t', 'a', '-c'], 2, /needs a client id/],
      ['sub', ['-t', 'a', '-C', '2', '-W', '1'], 1, /0 of 2 messages arrived within 1 s/],
      ['pub', ['-t', '$SYS/a', '-m', 'x', '-q', '1'], 1, /'\$SYS\/a' is not published: not authorized/],
      ['pub', ['-t', 'a', '-m', 'x', '-p', String(node.httpPort)], 1, /does not speak MQTT/],
    ] as const) {
      const outcome = await robustmq(verb, words).outcome
      assert.equal(outcome.code, code, outcome.stderr)
      assert.match(outcome.stderr, problem)
    }
  })

  it('interoperate with mosquitto_pub and mosquitto_sub', { skip: withoutMosquitto }, async () => {
    const port = ['-p', String(node.port), '-V', '5']
    const read = await subscribed('from-mosquitto', 'm/#')
    const properties = ['-D', 'publish', 'content-type', 'x/y', '-D', 'publish', 'user-property', 'k', 'v']
    await done(start('mosquitto_pub', [...port, '-t', 'm/1', '-m', 'from mosquitto', '-q', '1', ...properties]))
    assert.equal((await read('-C', '1', '-F', '%t|%p|%q|%C|%P')).toString(), 'm/1|from mosquitto|1|x/y|k:v\n')
    const session = [...port, '-i', 'mosquitto', '-c', '-x', '600', '-q', '2', '-t', 'r/#']
    await done(start('mosquitto_sub', [...session, '-E']))
    await done(robustmq('pub', ['-t', 'r/1', '-m', 'from robustmq', '-q', '2', ...properties]))
    assert.equal(
      (await done(start('mosquitto_sub', [...session, '-C', '1', '-F', '%t|%p|%q|%C|%P']))).toString(),
      'r/1|from robustmq|2|x/y|k:v\n',
    )
  })
})

describe('robustmq pub and sub with enhanced authentication', () => {
  it('authenticate with SCRAM, and report the reason for a refusal', async (context) => {
    const server = await ServerProcess.start({
      directory: temporaryDirectory(context),
      config: '[[security.users]]\nuser_name = "ann=1,a"\npassword = "of ann"\n',
      context,
    })
    const run = (verb: 'pub' | 'sub', words: readonly string[]) =>
      start(process.execPath, [EXECUTABLE, verb, '-p', String(server.port), '-u', 'ann=1,a', ...words])
    const message = ['-q', '1', '-t', 'proof', '-m', 'given', '-r']
    await done(run('pub', [...message, '-P', 'of ann', '--auth-method', 'SCRAM-SHA-512']))
    const received = ['-t', 'proof', '-C', '1', '-P', 'of ann', '-D', 'connect', 'authentication-method', 'SCRAM-SHA-256']
    assert.equal((await done(run('sub', received))).toString(), 'given\n')
    const refused = await run('pub', [...message, '-P', 'another', '--auth-method', 'SCRAM-SHA-256']).outcome
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /refuses the connection: (wrong user name or password|not authorized)/)
    const silent = await run('pub', message).outcome
    assert.match(silent.stderr, /wrong user name or password; no password was given: -P PASSWORD/)
    const unknown = await run('pub', [...message, '-P', 'x', '--auth-method', 'OTHER', '--auth-data', 'y']).outcome
    assert.match(unknown.stderr, /unsupported authentication method/)
    const old = await run('pub', [...message, '-P', 'x', '-V', '3.1.1', '--auth-method', 'SCRAM-SHA-256']).outcome
    assert.match(old.stderr, /--auth-method requires MQTT 5/)
    assert.equal(old.code, 2)
  })
})
