// SPDX-License-Identifier: Apache-2.0
// Sends single requests to both brokers. Each broker chooses its own topic ids, member ids and epochs, so scripts name those by
// placeholders such as `<orders>`, which are filled in for each side and restored in its responses.
import type { EventuallyOptions, Pair, Side, StepOptions } from './pair.ts'
import { request } from './raw-requests.ts'

/** In the JSON form of Kafka's message classes. */
export interface Request {
  readonly api: string
  readonly version: number
  readonly body: object
}

/** Scripts read a few fields of each response. */
// biome-ignore lint/suspicious/noExplicitAny: the schemas are in Kafka's Java classes
export type Response = any

export interface WireOptions extends EventuallyOptions<Response> {
  /** Takes the values of placeholders from a response. */
  readonly learn?: (response: Response) => Readonly<Record<string, unknown>>
  /** Fields that are not compared, at any depth. */
  readonly omit?: readonly string[]
}

type Placeholders = Readonly<Record<Side, Map<string, unknown>>>

export class Wire {
  readonly #pair: Pair
  readonly #client: string | undefined
  readonly #placeholders: Placeholders

  /** Without `client`, each request has a new connection. */
  constructor(pair: Pair, client?: string, placeholders: Placeholders = { kafka: new Map(), robustmq: new Map() }) {
    this.#pair = pair
    this.#client = client
    this.#placeholders = placeholders
  }

  /** Opens a connection that stays, with the same placeholders. */
  async connect(client: string, login: { readonly user?: string; readonly password?: string } = {}): Promise<Wire> {
    await this.#pair.step('connect', { client, ...login })
    return new Wire(this.#pair, client, this.#placeholders)
  }

  /** Also defines `<name>` as the topic's id. */
  async createTopic(name: string, partitions: number): Promise<void> {
    await this.#pair.createTopic(name, partitions)
    await this.send(metadata([name]), { learn: ({ topics }) => ({ [name]: topics[0].topicId }), view: ({ topics }) => topics[0].errorCode })
  }

  send(request: Request, options: WireOptions = {}): Promise<Response> {
    return this.#pair.step(this.#operation, (side) => this.#argsOf(request, side), this.#optionsOf(options))
  }

  eventually(request: Request, options: WireOptions): Promise<Response> {
    return this.#pair.eventually(this.#operation, (side) => this.#argsOf(request, side), this.#optionsOf(options))
  }

  get #operation(): string {
    return this.#client === undefined ? 'request' : 'requestOn'
  }

  #argsOf(request: Request, side: Side): object {
    const fill = (_key: string, value: unknown): unknown =>
      typeof value === 'string' ? (this.#placeholders[side].get(value) ?? value) : value
    return JSON.parse(JSON.stringify({ ...request, client: this.#client }, fill))
  }

  #optionsOf({ learn, omit = [], view, ...options }: WireOptions): StepOptions<Response> {
    const normalize = (response: Response, side: Side): unknown => {
      const known = this.#placeholders[side]
      for (const [name, value] of Object.entries(learn?.(response) ?? {})) known.set(`<${name}>`, value)
      const names = new Map([...known].flatMap(([name, value]) => (typeof value === 'string' && value !== '' ? [[value, name]] : [])))
      const conceal = (key: string, value: unknown): unknown => {
        if (omit.includes(key)) return undefined
        if (Array.isArray(value)) return value.toSorted((one, other) => JSON.stringify(one).localeCompare(JSON.stringify(other)))
        return typeof value === 'string' ? (names.get(value) ?? value) : value
      }
      return JSON.parse(JSON.stringify(view === undefined ? response : (view(response, side) ?? null)), conceal)
    }
    return { ...options, view: normalize }
  }
}

/** Null asks for all topics. */
export const metadata = (names: readonly string[] | null, fields = {}): Request =>
  request('METADATA', 12, {
    topics: names?.map((name) => ({ name })) ?? null,
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: true,
    ...fields,
  })

/** The distinct error codes of a response, other than 0. */
export function errorCodes(response: Response): readonly number[] {
  const codes = new Set<number>()
  JSON.stringify(response, (key, value) => {
    if (/errorCode$/i.test(key) && value !== 0) codes.add(value)
    return value
  })
  return [...codes]
}
