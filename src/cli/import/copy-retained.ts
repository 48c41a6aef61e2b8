// SPDX-License-Identifier: Apache-2.0
// `robustmq import retained`: copies retained messages from one running MQTT broker to another (D-1303).
//
// A broker silently drops the retained messages that exceed a subscriber's queue, and its QoS 1 and 2 queue is usually the shorter one. So
// the topics are first listed at QoS 0, and then fetched by name in small batches at QoS 2, which preserves each message's QoS.
import { sleep } from '#base/async/sleep'
import { slicesOf } from '#base/collection/slices'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isValidFilter } from '#base/topic-filter'
import { addressOf, connectionOf } from '../message/connection.ts'
import { CONNECTION, usageError } from '../message/message-options.ts'
import type { Connection, Message, MessageShell, MqttClient, Qos } from '../message/mqtt-client.ts'
import { type Option, option, ParsedArgs } from '../options.ts'
import { plural, type Report } from './report.ts'

const BATCH_TOPICS = 200
/** The default length of a subscriber's queue in Mosquitto. */
const SOURCE_QUEUE_MESSAGES = 1000
const LISTING_ADVICE = 'set max_queued_messages 0 in Mosquitto and reload it, or split the topics with several -t'
const COUNT_TOPIC = '$SYS/broker/retained messages/count'
const WAIT_SECONDS = 3
const SIDES = { from: 'Source', to: 'Target' } as const
const CONNECTION_KEYS = ['username', 'password', 'id', 'version', 'cafile', 'cert', 'key', 'insecure']

export const RETAINED_OPTIONS: readonly Option[] = [
  option('topic', '-t --topic FILTER', 'Topics to copy (default #); may be repeated', 'list'),
  option('wait', '--wait SECONDS', `Silence after which a broker has sent everything (default ${WAIT_SECONDS})`, { from: 1, to: 3600 }),
  option('overwrite', '--overwrite', 'Replace the retained messages that the target already has'),
  option('dryRun', '--dry-run', 'Only count the retained messages of the source'),
  ...Object.entries(SIDES).flatMap(([side, title]) =>
    CONNECTION.filter(({ key }) => CONNECTION_KEYS.includes(key)).map((shared) => ({
      ...shared,
      key: `${side} ${shared.key}`,
      names: [`--${side}-${shared.key}`],
      help: `${title}: ${shared.help.replace(' -u ', ' a user name ')}`,
    })),
  ),
]

/** Returns whether every listed message was copied. */
export async function copyRetained(args: ParsedArgs, shell: MessageShell, report: Report): Promise<boolean> {
  const filters = args.has('topic') ? args.texts('topic') : ['#']
  const invalid = filters.find((filter) => !isValidFilter(filter) || filter.startsWith('$share/'))
  if (invalid !== undefined) throw usageError(`'${invalid}' is not a valid topic filter`)
  const [from, to] = [await connectionFor('from', args, shell), await connectionFor('to', args, shell)]
  if (from.url === to.url) throw usageError('the source and the target are the same broker')
  const waitMs = (args.number('wait') ?? WAIT_SECONDS) * 1000
  const source = await RetainedClient.open(from, shell, waitMs)
  const target = await RetainedClient.open(to, shell, waitMs)
  const topics = await source.list(filters, report)
  report.info(`${from.url} listed ${plural(topics.length, 'retained message')}`)
  if (topics.length >= SOURCE_QUEUE_MESSAGES) {
    const total = args.has('topic') ? undefined : await source.reportedCount(report)
    if (total === undefined)
      report.warn(from.url, `a broker may cut a long listing short, so check this count; if it is low, ${LISTING_ADVICE}`)
    else if (total > topics.length)
      throw new PlatformError(
        ERROR_CODES.quotaExceeded,
        `nothing was copied, because the source counts ${total} retained messages: ${LISTING_ADVICE}. If the others are expired or not meant for this client, pass -t '#'`,
      )
  }
  if (!args.has('dryRun')) {
    // MQTT does not tell a retained message's age, so the target's may be the newer one.
    const present = args.has('overwrite') ? new Set<string>() : new Set(await target.list(filters, report))
    let [count, kept] = [0, 0]
    for (const batch of slicesOf(topics, BATCH_TOPICS)) {
      const missing = batch.filter((topic) => !present.has(topic))
      kept += batch.length - missing.length
      await copyBatch(missing, source, target, report)
      count += batch.length
      report.progress(count, `of ${topics.length} topics done`)
    }
    report.info(`copied ${topics.length - kept - report.errors} of ${plural(topics.length, 'retained message')} to ${to.url}`)
    if (kept > 0) report.warn(to.url, `kept ${plural(kept, 'retained message')} that it already had: --overwrite replaces them`)
  }
  await Promise.all([source.client.close(), target.client.close()])
  return report.errors === 0
}

function connectionFor(side: keyof typeof SIDES, args: ParsedArgs, shell: MessageShell): Promise<Connection> {
  const own = new ParsedArgs([], () => '')
  for (const key of CONNECTION_KEYS) if (args.has(`${side} ${key}`)) own.values.set(key, args.values.get(`${side} ${key}`))
  const url = args.positionals[side === 'from' ? 0 : 1] ?? ''
  const isTls = ['cafile', 'cert', 'insecure'].some((key) => own.has(key))
  own.values.set('url', url.includes('://') ? url : `${isTls ? 'mqtts' : 'mqtt'}://${url}`)
  const address = addressOf(own)
  if (address.topic !== undefined) throw usageError('select topics with -t FILTER, not in the URL')
  if (isTls && /^(mqtt|ws):/.test(address.url)) throw usageError(`TLS options need mqtts:// or wss://, not ${address.url}`)
  return connectionOf(own, address, shell, false)
}

/** Reports one error for each topic that is not copied. */
async function copyBatch(topics: readonly string[], source: RetainedClient, target: RetainedClient, report: Report): Promise<void> {
  const messages = await source.fetch(topics, 2)
  const sent: Message[] = []
  const send = async (topic: string): Promise<void> => {
    const message = messages.get(topic)
    if (message === undefined) return report.error(topic, 'the source no longer sends this message; it may have expired or been deleted')
    try {
      await target.client.publish(message)
      sent.push(message)
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.notPermitted)) throw error
      report.error(topic, error.message)
    }
  }
  await Promise.all(topics.map(send))
  // QoS 0 and MQTT 3 have no way to report a refusal, so the messages are read back.
  const stored = await target.fetch(
    sent.map(({ topic }) => topic),
    0,
  )
  for (const { topic, payload } of sent)
    if (stored.get(topic)?.payload.equals(payload) !== true)
      report.error(topic, 'the message cannot be read back from the target: check the permissions and limits there')
}

/** A connection that reads retained messages. MQTT does not mark their end, so a read ends after a period of silence. */
class RetainedClient {
  client!: MqttClient
  readonly #shell: MessageShell
  readonly #waitMs: number
  #receive: ((message: Message) => void) | undefined
  #failure: string | undefined

  private constructor(shell: MessageShell, waitMs: number) {
    this.#shell = shell
    this.#waitMs = waitMs
  }

  static async open(connection: Connection, shell: MessageShell, waitMs: number): Promise<RetainedClient> {
    const opened = new RetainedClient(shell, waitMs)
    opened.client = await shell.openMqtt(connection, {
      received: async (message) => {
        if (message.retain) opened.#receive?.(message)
        return true
      },
      lost: () => undefined,
      ended: (reason) => {
        opened.#failure = reason
      },
    })
    return opened
  }

  async list(filters: readonly string[], report: Report): Promise<readonly string[]> {
    const topics = new Set<string>()
    for (const filter of filters)
      await this.#read([filter], 0, ({ topic }) => {
        if (!topics.has(topic)) report.progress(topics.add(topic).size, 'topics listed')
        return false
      })
    return [...topics]
  }

  /** Mosquitto's own count of retained messages, less those under $SYS. Undefined if the broker does not show it to this client. */
  async reportedCount(report: Report): Promise<number | undefined> {
    try {
      const system = await this.list(['$SYS/#'], report)
      if (!system.includes(COUNT_TOPIC)) return undefined
      const count = Number((await this.fetch([COUNT_TOPIC], 0)).get(COUNT_TOPIC)?.payload.toString())
      return Number.isInteger(count) ? count - system.length : undefined
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.notPermitted)) return undefined
      throw error
    }
  }

  async fetch(topics: readonly string[], qos: Qos): Promise<ReadonlyMap<string, Message>> {
    const messages = new Map<string, Message>()
    if (topics.length > 0)
      await this.#read(
        topics,
        qos,
        (message) => topics.includes(message.topic) && messages.set(message.topic, message).size === topics.length,
      )
    return messages
  }

  /** `take` returns true when it expects no more messages. */
  async #read(filters: readonly string[], qos: Qos, take: (message: Message) => boolean): Promise<void> {
    const { clock } = this.#shell
    let lastMs = 0
    const complete = new Promise<true>((resolve) => {
      this.#receive = (message) => {
        lastMs = clock.monotonic()
        if (take(message)) resolve(true)
      }
    })
    const options = { qos, noLocal: false, retainAsPublished: false, retainHandling: 0, identifier: undefined, userProperties: [] } as const
    await Promise.all(filters.map((filter) => this.client.subscribe({ filter, ...options })))
    lastMs = clock.monotonic()
    while (clock.monotonic() - lastMs < this.#waitMs) if (await Promise.race([complete, sleep(clock, this.#waitMs / 10)])) break
    if (this.#failure !== undefined) throw new PlatformError(ERROR_CODES.unreachable, this.#failure)
    await Promise.all(filters.map((filter) => this.client.unsubscribe(filter)))
  }
}
