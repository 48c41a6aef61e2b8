// SPDX-License-Identifier: Apache-2.0
// The identity file of a data directory: a disk id generated at the first start, and the settings that fix the data's layout.
//
// The file has two lines: JSON {"version", "diskId", "settings"}, and its CRC-32C in hexadecimal. It is written before any other data, and
// is read first at every start. Only its version ever changes, which makes earlier releases refuse the directory (D-2603).

import { assert } from '#base/assert'
import { releaseOf, VERSION_FLOOR } from '#base/compatibility/releases'
import { RELEASES } from '#base/compatibility/table'
import { GROUP_COUNT_KEYS } from '#base/config/group-counts'
import { type Config, keysOf, SCHEMA, type SchemaKey } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { Random } from '#base/port/random'
import { replaceFile } from '#base/replace-file'
import { decodeCheckedJson, encodeCheckedJson } from '#base/text/checked-json'

export interface Identity {
  /** Globally unique and never reused, so a node that lost its data cannot pass for the member it was. */
  readonly diskId: string
  /** The fixed settings by path. */
  readonly settings: ReadonlyMap<string, unknown>
  /** The highest cluster version whose data the directory may hold. */
  readonly clusterVersion: number
}

export interface DataLocation {
  /** The path as configured, for error messages. */
  readonly dataPath: string
  /** The node has data if any of these directories is not empty. */
  readonly dataDirectories: readonly string[]
}

export const IDENTITY_FILE = 'identity'
const BYTES_MAX = 65_536
const FIXED: readonly SchemaKey[] = keysOf(SCHEMA).filter(({ key }) => key.fixed)

/**
 * Reads the identity, or creates it on an empty disk. Rejects with configInvalid if the configuration does not match the data,
 * dataDamaged if the file is missing or corrupt, and dataVersion if a newer version wrote it.
 */
export async function openIdentity(disk: Disk, random: Random, config: Config, location: DataLocation): Promise<Identity> {
  const { dataPath } = location
  if (!(await disk.exists(IDENTITY_FILE))) {
    await requireNoData(disk, location)
    const settings = new Map(FIXED.map((fixed) => [fixed.path, configured(config, fixed)]))
    const identity = { diskId: generateUuid(random), settings, clusterVersion: VERSION_FLOOR }
    await replaceFile(disk, IDENTITY_FILE, encodeIdentity(identity))
    return identity
  }
  return acceptIdentity(await readIdentity(disk), config, dataPath)
}

/** Records the cluster version in the identity, so that the releases before it refuse the directory. */
export class FormatMarker {
  readonly #disk: Disk
  #identity: Identity
  #writing: Promise<void> = Promise.resolve()

  constructor(disk: Disk, identity: Identity) {
    this.#disk = disk
    this.#identity = identity
  }

  get clusterVersion(): number {
    return this.#identity.clusterVersion
  }

  /** Never lowers the version. Resolves when the marker is durable. */
  raise(clusterVersion: number): Promise<void> {
    if (clusterVersion <= this.clusterVersion) return this.#writing
    this.#identity = { ...this.#identity, clusterVersion }
    const bytes = encodeIdentity(this.#identity)
    this.#writing = this.#writing.then(() => replaceFile(this.#disk, IDENTITY_FILE, bytes))
    return this.#writing
  }
}

/** Decodes the identity and checks the configuration against it. Throws the same errors as `openIdentity`. */
export function acceptIdentity(bytes: Buffer, config: Config, dataPath: string): Identity {
  const identity = decodeIdentity(bytes)
  if (identity === 'damaged')
    throw new PlatformError(ERROR_CODES.dataDamaged, `${dataPath}/${IDENTITY_FILE} is corrupt: restore it from a copy of this node's data`)
  if (identity === 'newer')
    throw new PlatformError(
      ERROR_CODES.dataVersion,
      `${dataPath}/${IDENTITY_FILE} was written by a newer version of RobustMQ: start that version`,
    )
  const mismatches = mismatchesOf(identity, config)
  if (mismatches.length === 0) return identity
  const differsInCountsOnly = mismatches.every((text) => Object.values(GROUP_COUNT_KEYS).some((path) => text.startsWith(path)))
  const advice = differsInCountsOnly ? 'and raise the count with robustmq ctl cluster split' : 'or start a new node with an empty data_path'
  throw new PlatformError(
    ERROR_CODES.configInvalid,
    `${mismatches.join('; ')}: set what the data in ${dataPath} was created with, ${advice}`,
  )
}

async function requireNoData(disk: Disk, { dataPath, dataDirectories }: DataLocation): Promise<void> {
  for (const directory of dataDirectories) {
    if ((await disk.list(directory)).length === 0) continue
    throw new PlatformError(
      ERROR_CODES.dataDamaged,
      `${dataPath}/${IDENTITY_FILE} is missing, but there is data in ${dataPath}/${directory}: restore it from a copy of this node's data, or start a new node with an empty data_path`,
    )
  }
}

/** A setting missing from the file became fixed in a later release, so the data uses its default. */
function mismatchesOf({ settings }: Identity, config: Config): readonly string[] {
  return FIXED.flatMap((fixed) => {
    const { path, key } = fixed
    const recorded = settings.get(path) ?? key.default
    const wanted = configured(config, fixed)
    return recorded === wanted ? [] : [`${path} = ${key.format(wanted)}, but the data was created with ${path} = ${key.format(recorded)}`]
  })
}

const configured = (config: Config, { names }: SchemaKey): unknown =>
  names.reduce<unknown>((section, name) => (section as Readonly<Record<string, unknown>>)[name], config)

async function readIdentity(disk: Disk): Promise<Buffer> {
  const file = await disk.open(IDENTITY_FILE, 'open')
  try {
    return await file.read(0, BYTES_MAX)
  } finally {
    await file.close()
  }
}

export function encodeIdentity({ diskId, settings, clusterVersion }: Identity): Buffer {
  const version = releaseOf(clusterVersion).identityVersion
  const bytes = encodeCheckedJson({ version, diskId, settings: Object.fromEntries(settings) })
  assert(bytes.length < BYTES_MAX, 'an identity is small')
  return bytes
}

export function decodeIdentity(bytes: Buffer): Identity | 'damaged' | 'newer' {
  const written = decodeCheckedJson<{ readonly version: number; readonly diskId: string; readonly settings: object }>(bytes)
  if (written === undefined) return 'damaged'
  const release = RELEASES.find(({ identityVersion }) => identityVersion >= written.version)
  if (release === undefined) return 'newer'
  const settings = new Map(Object.entries(written.settings))
  const isKnown = (path: string): boolean => FIXED.some((fixed) => fixed.path === path)
  if (![...settings.keys()].every(isKnown)) return 'newer'
  return { diskId: written.diskId, settings, clusterVersion: release.version }
}

/** Version 4 of RFC 9562. */
function generateUuid(random: Random): string {
  const bytes = random.bytes(16)
  bytes.writeUInt8((bytes.readUInt8(6) & 0x0f) | 0x40, 6)
  bytes.writeUInt8((bytes.readUInt8(8) & 0x3f) | 0x80, 8)
  return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
}
