// SPDX-License-Identifier: Apache-2.0
// Validates [[archive]] tables and the topics that refer to them.
import { isLinkLocal } from '../../ip-network.ts'
import { checkS3Credentials } from '../../s3-credentials.ts'
import { checkS3Encryption } from '../../s3-encryption.ts'
import { hasReference } from '../../secret/reference.ts'
import { hostUrls } from '../../text/host-urls.ts'
import type { Conflict } from '../config-error.ts'
import { type Config, rowPath, snakeCase } from '../schema.ts'
import type { ArchiveType } from '../section/archive-schema.ts'
import { nearest } from '../text/nearest.ts'
import { findDuplicates } from './duplicates.ts'

/** One table of [[archive]]: durations in milliseconds, sizes in bytes. */
export type ArchiveRow = Config['archive'][number]
type TopicRow = Config['topic'][number]

interface TypeRules {
  readonly required: readonly (keyof ArchiveRow)[]
  readonly optional: readonly (keyof ArchiveRow)[]
  /** Allowed URL schemes; error messages suggest the first. */
  readonly schemes: readonly string[]
}

const TYPES: Readonly<Record<ArchiveType, TypeRules>> = {
  directory: { required: ['path'], optional: [], schemes: [] },
  s3: {
    required: ['bucket'],
    optional: [
      'accessKey',
      'secretKey',
      'url',
      'region',
      'prefix',
      'addressing',
      'sessionToken',
      'ca',
      'webIdentityTokenFile',
      'roleArn',
      'stsUrl',
      'nodeRole',
      'encryption',
      'kmsKeyId',
      'bucketKey',
    ],
    schemes: ['https', 'http'],
  },
  postgresql: { required: ['url'], optional: ['password', 'table', 'ca'], schemes: ['postgresql', 'postgres'] },
  mysql: { required: ['url'], optional: ['password', 'table', 'ca'], schemes: ['mysql', 'mariadb'] },
  redis: { required: ['url'], optional: ['password', 'prefix', 'ca'], schemes: ['redis', 'rediss'] },
}

const keysOfType = ({ required, optional }: TypeRules): readonly (keyof ArchiveRow)[] => [...required, ...optional]

/** The keys that hold an archive's location and credentials. */
export const CONNECTION_KEYS: readonly (keyof ArchiveRow)[] = [...new Set(Object.values(TYPES).flatMap(keysOfType))]

export function checkArchives(config: Config): readonly Conflict[] {
  const within = (list: string, index: number, conflicts: readonly Conflict[]): readonly Conflict[] =>
    conflicts.map(({ path, expected }) => ({ path: `${rowPath(list, index)}.${path}`, expected }))
  return [
    ...findDuplicates(config.archive.map(({ name }) => name)).map(({ index, first }) => ({
      path: `${rowPath('archive', index)}.name`,
      expected: `a name that ${rowPath('archive', first)} does not have already`,
    })),
    ...config.archive.flatMap((row, index) => within('archive', index, [...checkKeys(row), ...checkLocation(row, config.dataPath)])),
    ...config.topic.flatMap((row, index) => within('topic', index, [...conflictsInTopic(row), ...conflictsWithNode(row, config)])),
    ...config.tenant.flatMap((row, index) => within('tenant', index, checkGrants(row, config))),
    ...checkBackup(config),
  ]
}

/** Conflicts within one [[topic]] table. Paths are relative to the table. */
export function conflictsInTopic({ archive, keepLocal, storage, maxBytes, offline, model, orderBy }: TopicRow): readonly Conflict[] {
  const conflicts: Conflict[] = []
  const refuse = (path: string, expected: string): void => void conflicts.push({ path, expected })
  if (orderBy !== undefined && model === 'independent')
    refuse('order_by', 'no value with model = "independent": each topic has its own log')
  if (archive === undefined) {
    if (storage === 'external') refuse('storage', 'archive = "NAME" together with "external": it names the store of the payloads')
    if (keepLocal !== undefined) refuse('keep_local', 'archive = "NAME" as well; without an archive, max_age says how long messages stay')
    return conflicts
  }
  if (storage === 'external') {
    if (keepLocal !== undefined) refuse('keep_local', 'no value with storage = "external": the nodes keep no payloads')
    if (maxBytes !== undefined) refuse('max_bytes', 'no value with storage = "external": max_age limits what the store keeps')
    if (offline === false) refuse('offline', 'true or no value with storage = "external": with false, messages are not stored at all')
    return conflicts
  }
  if (storage === 'memory') refuse('storage', '"segment" or "rocksdb" together with archive: only messages on disk move on to an archive')
  if (maxBytes !== undefined)
    refuse('max_bytes', 'no value with archive, where it has no effect: keep_local limits what the nodes keep, max_age the archive')
  return conflicts
}

/** Conflicts between a [[topic]] table and the rest of the configuration. Brokers need an archive only for external topics. */
export function conflictsWithNode(
  { archive, storage }: TopicRow,
  config: Pick<Config, 'roles' | 'archive' | 'engine'>,
): readonly Conflict[] {
  const isUsed = config.roles.includes('engine') || (storage === 'external' && config.roles.includes('broker'))
  if (archive === undefined || !isUsed) return []
  const hint = unknownArchiveHint(archive, config)
  if (hint !== undefined) {
    const why = config.roles.includes('engine') ? '' : ', which brokers need too for storage = "external"'
    return [{ path: 'archive', expected: `the name of an [[archive]] table${why}: ${hint}` }]
  }
  if (storage !== undefined || config.engine.defaultStorage !== 'memory') return []
  return [{ path: 'archive', expected: 'storage = "segment" or "rocksdb" as well, since engine.default_storage is "memory"' }]
}

/** Undefined if the node has the archive. */
function unknownArchiveHint(archive: string, config: Pick<Config, 'archive'>): string | undefined {
  const names = config.archive.map(({ name }) => name)
  if (names.includes(archive)) return undefined
  const lowered = names.map((name) => name.toLowerCase().replaceAll('-', '_'))
  const meant = names[lowered.indexOf(nearest(archive, lowered) ?? '')]
  if (meant !== undefined) return `did you mean "${meant}"?`
  return names.length === 0 ? 'this node has none' : `this node has ${names.map((name) => `"${name}"`).join(', ')}`
}

function checkGrants({ archives = [] }: Config['tenant'][number], config: Config): readonly Conflict[] {
  const hints = config.roles.includes('engine') ? archives.flatMap((archive) => unknownArchiveHint(archive, config) ?? []) : []
  return hints.map((hint) => ({ path: 'archives', expected: `names of [[archive]] tables: ${hint}` }))
}

function checkBackup(config: Config): readonly Conflict[] {
  const { archive } = config.backup
  const hint = archive !== '' && config.roles.includes('engine') ? unknownArchiveHint(archive, config) : undefined
  return hint === undefined ? [] : [{ path: 'backup.archive', expected: `the name of an [[archive]] table: ${hint}` }]
}

function checkKeys(row: ArchiveRow): readonly Conflict[] {
  const rules = TYPES[row.type]
  const own = keysOfType(rules)
  const takes = `type = "${row.type}" takes ${own.map(snakeCase).join(', ')}`
  const missing = rules.required.filter((key) => row[key] === undefined)
  const foreign = CONNECTION_KEYS.filter((key) => row[key] !== undefined && !own.includes(key))
  const given = own.filter((key) => row[key] !== undefined).map(snakeCase)
  const lacksEndpoint = row.type === 's3' && row.url === undefined && row.region === undefined
  return [
    ...missing.map((key) => ({ path: snakeCase(key), expected: `a value, which type = "${row.type}" needs` })),
    ...(row.type === 's3' ? [...checkS3Credentials((key) => given.includes(key), row.url), ...checkS3Encryption(row)] : []),
    ...foreign.map((key) => ({ path: snakeCase(key), expected: `no such key here: ${takes}` })),
    ...(lacksEndpoint ? [{ path: 'url', expected: 'the address of the server, or for Amazon a region' }] : []),
  ]
}

function checkLocation(row: ArchiveRow, dataPath: string): readonly Conflict[] {
  const { type, path } = row
  if (type === 'directory') return path !== undefined && isInside(path, dataPath) ? [{ path: 'path', expected: OUTSIDE_OF_DATA }] : []
  return checkUrls(row)
}

/** Skips URLs with references, which are resolved when the archive is first used. */
export const checkUrls = (row: ArchiveRow): readonly Conflict[] =>
  (['url', 'stsUrl'] as const).flatMap((key) => {
    const url = row[key]
    const expected = url === undefined || hasReference(url) ? undefined : expectedOfUrl(row, url)
    return expected === undefined ? [] : [{ path: snakeCase(key), expected }]
  })

export const OUTSIDE_OF_DATA = 'a directory outside of data_path: an archive has to outlive the data of the node'

/** Compares the paths lexically, without touching the file system. */
export function isInside(path: string, directory: string): boolean {
  const partsOf = (text: string): readonly string[] => text.split('/').filter((part, at) => part !== '.' && (part !== '' || at === 0))
  const [inner, outer] = [partsOf(path), partsOf(directory)]
  const isComparable = path.startsWith('/') === directory.startsWith('/') && !inner.slice(outer.length).includes('..')
  return isComparable && outer.every((part, at) => inner[at] === part)
}

/** Completes 'expected …' for a URL that the archive type cannot use. */
function expectedOfUrl(row: ArchiveRow, text: string): string | undefined {
  const urls = row.type === 'postgresql' || row.type === 'mysql' ? hostUrls(text) : [text]
  return urls.map((url) => expectedOfHostUrl(row, url)).find((expected) => expected !== undefined)
}

function expectedOfHostUrl({ type, ca }: ArchiveRow, text: string): string | undefined {
  const { schemes } = TYPES[type]
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (
    url === undefined ||
    !schemes.includes(url.protocol.slice(0, -1)) ||
    url.hostname === '' ||
    text.includes('#') ||
    url.pathname.includes('@')
  )
    return `an address that begins with ${schemes[0]}://${type === 's3' ? ' or http://' : '; put a password that contains / ? or # in the password key'}`
  if (isLinkLocal(url.hostname)) return 'another host: link-local addresses are not allowed'
  if (ca !== undefined && ['http:', 'redis:'].includes(url.protocol)) return `${url.protocol.replace(':', 's://')} together with ca`
  if (type === 's3' && url.href !== `${url.origin}/`)
    return 'the endpoint only: bucket, prefix, access_key and secret_key are separate keys'
  return type === 'mysql' && url.pathname.length <= 1 ? 'the name of a database after the host: mysql://USER@HOST:PORT/DATABASE' : undefined
}
