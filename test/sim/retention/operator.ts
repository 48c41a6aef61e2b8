// SPDX-License-Identifier: Apache-2.0
// Makes random changes of the settings, and says which limits each of them named.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { TopicTable } from '#contract/client/topic-settings-client'
import type { SimRandom } from '../world/random.ts'
import { ARCHIVES, type ConfigFile, type Installation, parseFile } from './installation.ts'

export const MQTT_TOPICS = ['a/1', 'a/2', 'b/1']
export const KAFKA_TOPICS = ['orders', 'events']

const FILTERS = ['#', 'a/#', 'a/#', '+/1', 'a/1', '+', 'orders']
const NAMES = ['one', 'two', 'three']
/** No two kinds of limit have a value in common, so naming one never excuses another. */
const AGES = { topic: ['6s', '18s', '40s'], archive: ['9s', '35s', ''], default: ['7s', '15s', '30s', ''] }
/** 0 deletes the config. */
const RETENTIONS_MS = [8_000, 33_000, -1, 0]
export const AGE_MS_MAX = 40_000

export interface NamedLimit {
  readonly filter: string
  /** 0 for whichever age results. */
  readonly ageMs: number
}

export interface Operation {
  readonly kind: 'set' | 'update' | 'unrelated update' | 'delete' | 'kafka' | 'reload' | 'restart' | 'confirm' | 'undo' | 'refused'
  readonly named: readonly NamedLimit[]
  readonly detail: unknown
  readonly confirmed?: string
}

export interface ListedChange {
  readonly id: string
  readonly effects: readonly Effect[]
}

const namedIn = ({ filter, max_age: age }: TopicTable): readonly NamedLimit[] =>
  typeof age === 'string' && age !== '' ? [{ filter: String(filter), ageMs: Number.parseInt(age, 10) * 1000 }] : []

function kafkaAgeIn({ message }: Effect): readonly NamedLimit[] {
  const [, filter, age] = /^Kafka topic '(\w+)': retention falls from \w+ to (\d+s),/.exec(message) ?? []
  return filter === undefined ? [] : namedIn({ filter, max_age: age })
}

function drawStorage(random: SimRandom, hasArchives: boolean): TopicTable {
  const archive = random.pick(ARCHIVES)
  const local = [{}, {}, { storage: 'segment' }, { storage: 'rocksdb' }, { storage: 'memory' }]
  const archived = [{ archive }, { archive, keep_local: '3s' }, { archive, storage: 'external' }]
  return random.pick<TopicTable>(hasArchives && random.chance(0.5) ? archived : local)
}

const drawTable = (random: SimRandom, hasArchives = true): TopicTable => ({
  filter: random.pick(FILTERS),
  ...drawStorage(random, hasArchives),
  ...(random.chance(0.3) && { inherit: true }),
  ...(random.chance(0.25) && { model: 'independent' }),
  ...(random.chance(0.5) && { max_age: random.pick(AGES.topic) }),
})

function edited(random: SimRandom, file: ConfigFile): ConfigFile {
  const { tables, ages } = file
  const at = random.range(0, Math.max(0, tables.length - 1))
  const { max_age: _, ...ageless } = tables[at] ?? drawTable(random)
  const next = random.pick<ConfigFile>([
    { ages, tables: tables.toSpliced(at, 0, drawTable(random)) },
    { ages, tables: [...tables, drawTable(random)] },
    { ages, tables: tables.toSpliced(at, 1) },
    { ages, tables: tables.toSpliced(at, 1, ageless) },
    { ages, tables: tables.toSpliced(at, 1, { ...ageless, max_age: random.pick(AGES.topic) }) },
    { ages, tables: tables.toReversed() },
    { tables, ages: { ...ages, default: random.pick(AGES.default) } },
    { tables, ages: { ...ages, [random.pick(ARCHIVES)]: random.pick(AGES.archive) } },
  ])
  return parseFile(next) === undefined ? edited(random, file) : next
}

export function drawFile(random: SimRandom): ConfigFile {
  const ages = { default: random.pick(AGES.default), cold: random.pick(AGES.archive) }
  const file = { ages, tables: [drawTable(random), drawTable(random)] }
  return parseFile(file) === undefined ? drawFile(random) : file
}

export class Operator {
  readonly #random: SimRandom
  readonly #installation: Installation
  /** By the id of a held change. */
  readonly #filesBefore = new Map<string, ConfigFile>()

  constructor(random: SimRandom, installation: Installation) {
    this.#random = random
    this.#installation = installation
  }

  async heldChanges(): Promise<readonly ListedChange[]> {
    return (await this.#installation.request<{ data: ListedChange[] }>('GET /changes')).data
  }

  async heldIds(): Promise<readonly string[]> {
    return (await this.heldChanges()).map(({ id }) => id)
  }

  async act(): Promise<Operation> {
    const random = this.#random
    const { file } = this.#installation
    const changes = await this.heldChanges()
    const held = changes.map(({ id }) => id)
    const name = random.pick(NAMES)
    const action = random.pick([
      () => this.#set(name),
      () => this.#set(name),
      () => this.#update(name),
      () => this.#update(name),
      () => this.#delete(name),
      () => this.#alterKafkaTopic(),
      () => this.#replaceFile('reload', edited(random, file)),
      () => this.#replaceFile(random.pick(['reload', 'restart']), edited(random, edited(random, file))),
      ...(held.length === 0 ? [] : [() => this.confirm(random.pick(changes)), () => this.#undo(random.pick(held))]),
    ])
    try {
      const operation = await action()
      for (const id of await this.heldIds()) if (!held.includes(id)) this.#filesBefore.set(id, file)
      return operation
    } catch (error) {
      const refusals = [ERROR_CODES.invalid, ERROR_CODES.configInvalid, ERROR_CODES.notFound, ERROR_CODES.conflict]
      if (!refusals.some((code) => isPlatformError(error, code))) throw error
      return { kind: 'refused', named: [], detail: String(error) }
    }
  }

  /**
   * Names the ages that the change has listed for Kafka topics. Their messages can depend on two holds, one of a config and one of the
   * settings under which that config applies, and confirming either accepts the loss.
   */
  async confirm({ id, effects }: ListedChange): Promise<Operation> {
    await this.#installation.request('POST /changes/{id}/confirm', { params: { id } })
    return { kind: 'confirm', named: effects.flatMap(kafkaAgeIn), detail: id, confirmed: id }
  }

  get #hasArchives(): boolean {
    return this.#installation.layout.tenant === undefined
  }

  async #entries(): Promise<ReadonlyMap<string, TopicTable>> {
    const { data } = await this.#installation.request<{ data: { name: string; settings: TopicTable }[] }>('GET /topic-settings')
    return new Map(data.map(({ name, settings }) => [name, settings]))
  }

  async #set(name: string): Promise<Operation> {
    const body = { order: this.#random.range(0, 2), settings: drawTable(this.#random, this.#hasArchives) }
    await this.#installation.request('PUT /topic-settings/{name}', { params: { name }, body })
    return { kind: 'set', named: namedIn(body.settings), detail: { name, ...body } }
  }

  async #update(name: string): Promise<Operation> {
    const random = this.#random
    const filter = (await this.#entries()).get(name)?.filter ?? random.pick(FILTERS)
    const keys = random.pick<TopicTable>([
      { max_qos: 1 },
      { max_age: random.pick([...AGES.topic, '']) || null },
      drawStorage(random, this.#hasArchives),
    ])
    const settings = { filter, ...keys }
    await this.#installation.request('PATCH /topic-settings/{name}', { params: { name }, body: { settings } })
    return { kind: 'max_qos' in keys ? 'unrelated update' : 'update', named: namedIn(settings), detail: { name, settings } }
  }

  async #delete(name: string): Promise<Operation> {
    await this.#installation.request('DELETE /topic-settings/{name}', { params: { name } })
    return { kind: 'delete', named: [], detail: name }
  }

  /** Deleting `retention.ms` asks for whatever applies without it, as it does in Kafka. */
  async #alterKafkaTopic(): Promise<Operation> {
    const [name, ageMs] = [this.#random.pick(KAFKA_TOPICS), this.#random.pick(RETENTIONS_MS)]
    await this.#installation.request('PATCH /kafka/topics/{name}', {
      params: { name },
      body: { settings: { 'retention.ms': ageMs || null } },
    })
    return { kind: 'kafka', named: ageMs === -1 ? [] : [{ filter: name, ageMs }], detail: { name, ageMs } }
  }

  /** A file names the values that the previous one did not have. */
  async #replaceFile(kind: 'reload' | 'restart', file: ConfigFile): Promise<Operation> {
    const before = this.#installation.file
    await this.#installation[kind](file)
    const isNew = (table: TopicTable) => !before.tables.some((old) => old.filter === table.filter && old['max_age'] === table['max_age'])
    const ages = Object.entries(file.ages).flatMap(([key, age]) => (age === before.ages[key] ? [] : { filter: '#', max_age: age }))
    return { kind, named: [...file.tables.filter(isNew), ...ages].flatMap(namedIn), detail: file }
  }

  /** An undo names the values that it puts back. */
  async #undo(id: string): Promise<Operation> {
    const before = await this.#entries()
    const { isRestored } = await this.#installation.request<{ isRestored: boolean }>('POST /changes/{id}/undo', { params: { id } })
    const restored = [...(await this.#entries())].filter(([name, table]) => before.get(name)?.['max_age'] !== table['max_age'])
    const file = isRestored ? undefined : this.#filesBefore.get(id)
    const inFile = file === undefined ? [] : (await this.#replaceFile('reload', file)).named
    return { kind: 'undo', named: [...restored.flatMap(([, table]) => namedIn(table)), ...inFile], detail: { id, file } }
  }
}
