// SPDX-License-Identifier: Apache-2.0
// Message search and time series queries on a real node, through HTTP, `robustmq ctl` and the console.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { connectAsync } from 'mqtt'
import { launchChromium, logIn, openPage, openSection } from '../console-browser.ts'
import { EXECUTABLE, freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const PASSWORD = 'correct horse'
const MARKUP = '<img src=x onerror=alert(1)>'
const READINGS = 300
const ODD_PAYLOADS = ['hot', '21.5', '', 'null', '{"other":1}', '{"temp":"hot"}', '{"temp":500,"hum":NaN}', Buffer.from([0xff, 0])]

interface Answer {
  readonly data: readonly Readonly<Record<string, unknown>>[]
  readonly meta: Readonly<Record<string, unknown>>
  readonly errors?: readonly { readonly field: string }[]
}

describe('searching the log', () => {
  const ends: (() => Promise<void> | void)[] = []
  let http: string
  /** A read-only API key. */
  let key: string
  let kafkaPort: number

  before(async () => {
    const context = { after: (end: () => Promise<void> | void) => void ends.push(end) }
    kafkaPort = await freePort()
    const settings = [`admin.password=${PASSWORD}`, `kafka.port=${kafkaPort}`]
    const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings, context })
    http = `http://127.0.0.1:${server.httpPort}`
    const post = async (path: string, body: object, token = ''): Promise<Record<string, string>> => {
      const init = { method: 'POST', headers: { authorization: `Bearer ${token}` }, body: JSON.stringify(body) }
      return (await (await fetch(`${http}/api/v1${path}`, init)).json()) as Record<string, string>
    }
    const { token } = await post('/login', { username: 'admin', password: PASSWORD })
    key = `grafana:${(await post('/api-keys', { name: 'grafana', role: 'viewer' }, token))['secret']}`

    const client = await connectAsync(`mqtt://127.0.0.1:${server.port}`, { protocolVersion: 5 })
    const publish = (topic: string, payload: string | Buffer) => client.publishAsync(topic, payload, { qos: 1 })
    await Promise.all(Array.from({ length: READINGS }, (_, temp) => publish(`plant/${temp % 3}`, JSON.stringify({ temp }))))
    for (const payload of ODD_PAYLOADS) await publish('plant/0', payload)
    await client.publishAsync(`notes/${MARKUP}`, MARKUP, { qos: 1, properties: { userProperties: { by: 'ann' } } })
    await client.endAsync()
  })
  after(async () => {
    for (const end of ends.reverse()) await end()
  })

  async function ask(path: string, query: Readonly<Record<string, unknown>>, status = 200): Promise<Answer> {
    const parameters = new URLSearchParams(Object.entries(query).map(([name, value]): [string, string] => [name, String(value)]))
    const response = await fetch(`${http}/api/v1/${path}?${parameters}`, { headers: { authorization: `Basic ${btoa(key)}` } })
    const text = await response.text()
    assert.equal(response.status, status, text)
    const answer = JSON.parse(text) as Answer
    if (status !== 200 || answer.meta['partial'] !== true || answer.data.length === query['limit']) return answer
    // On a busy machine even these few messages may use up the time of a request.
    const rest = await ask(path, { ...query, limit: Number(query['limit'] ?? 100) - answer.data.length, after: answer.meta['next'] })
    const sum = (name: string): number => Number(answer.meta[name]) + Number(rest.meta[name])
    return { data: [...answer.data, ...rest.data], meta: { ...rest.meta, scanned: sum('scanned'), skipped: sum('skipped') } }
  }

  const tempsOf = ({ data }: Answer): number[] => data.map(({ payload }) => JSON.parse(String(payload)).temp)
  const total = ({ data }: Answer): number => data.reduce((sum, { value }) => sum + Number(value), 0)

  it('finds messages by a field, newest first, and counts the payloads that lack it', async () => {
    const question = { topic: 'plant/0', where: 'payload.temp > 285', limit: 3 }
    const first = await ask('messages', question)
    assert.deepEqual(tempsOf(first), [297, 294, 291])
    assert.equal(first.meta['skipped'], ODD_PAYLOADS.length)
    const second = await ask('messages', { ...question, after: first.meta['next'] })
    assert.deepEqual([tempsOf(second), second.meta], [[288], { partial: false, scanned: 97, skipped: 0 }])
    assert.deepEqual(tempsOf(await ask('messages', { ...question, from: 'now-1h' })), [288, 291, 294])
    assert.equal((await ask('messages', { topic: '#', where: 'properties.by == "ann"' })).data[0]?.['payload'], MARKUP)
    assert.deepEqual((await ask('messages', { topic: 'plant/#', to: 'now-1h' })).data, [])
  })

  it('without a search condition, pages through messages and accepts a numeric offset', async () => {
    const newest = await ask('messages', { topic: 'plant/1', limit: 2 })
    assert.deepEqual([tempsOf(newest), Object.keys(newest.meta)], [[295, 298], ['next']])
    assert.deepEqual(tempsOf(await ask('messages', { topic: 'plant/1', from: newest.data[1]?.['offset'] })), [298])
    assert.deepEqual(await ask('messages', { topic: 'plant/1', after: newest.meta['next'] }), { data: [], meta: newest.meta })
  })

  it('accepts queries in the format of Grafana variables', async () => {
    const range = { topic: 'plant/+', from: Date.now() - 3_600_000, to: Date.now() + 1000 }
    const counts = await ask('series', { ...range, every: '500ms', where: '' })
    assert.deepEqual([total(counts), Object.keys(counts.data[0] ?? {})], [READINGS + ODD_PAYLOADS.length, ['time', 'value', 'count']])
    const sums = await ask('series', { ...range, every: '1m', value: 'payload.temp', fn: 'sum', by: 'topic' })
    assert.deepEqual([total(sums), sums.meta['skipped']], [(READINGS * (READINGS - 1)) / 2, ODD_PAYLOADS.length])
    assert.deepEqual([...new Set(sums.data.map(({ topic }) => topic))].sort(), ['plant/0', 'plant/1', 'plant/2'])
    assert.equal(total(await ask('series', { ...range, value: 'payload' })), 21.5)
    assert.equal((await ask('messages', { ...range, limit: 1000 })).data.length, READINGS + ODD_PAYLOADS.length)
  })

  it('names an invalid parameter, and requires a login', async () => {
    const wrong = { where: 'temp >', value: 'payload.a.matches("b")', every: '1ms', from: 'now+1h', to: 'today', fn: 'avg', after: 'x' }
    for (const [name, text] of Object.entries(wrong))
      assert.equal((await ask('series', { topic: '#', [name]: text }, 400)).errors?.[0]?.field, `query.${name}`)
    assert.equal((await fetch(`${http}/api/v1/series?topic=a`)).status, 401)
  })

  it('searches the partitions of a Kafka topic', async (context) => {
    const kafka = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING, retry: { retries: 10 } })
    const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })]
    context.after(() => Promise.all([admin.disconnect(), producer.disconnect()]))
    await admin.createTopics({ topics: [{ topic: 'orders', numPartitions: 2 }] })
    await producer.connect()
    const messages = Array.from({ length: 1200 }, (_, temp) => ({ key: `k${temp}`, value: JSON.stringify({ temp }), partition: temp % 2 }))
    await producer.send({ topic: 'orders', messages })

    const { data } = await ask('messages', { topic: 'orders', where: 'properties["kafka.key"] == "k7"' })
    assert.deepEqual(
      data.map(({ partition, offset }) => [partition, offset]),
      [[1, 3]],
    )
    assert.equal((await ask('messages', { topic: 'orders', where: 'payload.temp >= 200', limit: 1000 })).data.length, 1000)
    assert.equal(total(await ask('series', { topic: 'orders', to: 'now+1m' })), 1200)
  })

  it('is available through ctl', async () => {
    const env = { ...process.env, ROBUSTMQ_URL: http, ROBUSTMQ_TOKEN: key }
    const ctl = (...words: string[]) => promisify(execFile)(process.execPath, [EXECUTABLE, 'ctl', 'messages', ...words], { env })
    const found = await ctl('search', 'plant/#', 'payload.temp == 7', '--from', 'now-1h')
    assert.match(found.stdout, /^plant\/1 .*\{"temp":7\}\n$/m)
    assert.match(found.stderr, /^skipped \d+ that/)
    const series = await ctl('series', 'plant/2', '--value', 'payload.temp', '--fn', 'max', '--by', 'topic')
    assert.match(series.stdout, /^TIME +TOPIC +VALUE +MESSAGES\n.* plant\/2 +299 /s)
  })

  it('has a page in the console, with more results on demand and a chart', async (context) => {
    const browser = await launchChromium()
    context.after(() => browser.close())
    const page = await openPage(context, browser, `${http}/`)
    await logIn(page, PASSWORD)
    await openSection(page, 'Search')
    const search = async (fields: Readonly<Record<string, string>>): Promise<void> => {
      for (const [label, text] of Object.entries(fields)) await page.getByLabel(label).fill(text)
      await page.getByRole('button', { name: 'Search' }).click()
    }
    const [found, chart] = [page.getByRole('region', { name: 'Results' }), page.getByRole('region', { name: 'Chart' })]

    await search({ 'Topic or filter': 'plant/#', Condition: 'payload.temp >' })
    await found.getByRole('alert').getByText('Where:').waitFor()
    await page.getByLabel('Lines').selectOption('topic')
    await search({ Condition: 'payload.temp >= 150', 'Value to plot': 'payload.temp' })
    await chart.getByRole('img', { name: /^Values from [12]\d\d/ }).waitFor()
    await chart.getByText('plant/2').waitFor()
    await found.getByRole('button', { name: 'More' }).click()
    await found.getByRole('listitem').nth(99).waitFor()
    await chart.getByText(`Scanned ${READINGS + ODD_PAYLOADS.length} messages. Skipped ${ODD_PAYLOADS.length}`).waitFor()

    await search({ 'Topic or filter': 'notes/#', Condition: '', 'Value to plot': '' })
    await page.reload()
    await chart.getByText(`notes/${MARKUP}`).waitFor()
    await found.getByText(MARKUP, { exact: true }).waitFor()
    assert.equal(await page.locator('main img').count(), 0)
  })
})
