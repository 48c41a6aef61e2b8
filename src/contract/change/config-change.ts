// SPDX-License-Identifier: Apache-2.0
// A proposed change of the runtime overrides, as one node would apply it.
import type { RuntimeValues } from '#base/config/runtime-keys'
import type { Config } from '#base/config/schema'
import type { EffectiveSetting } from '#base/config/text/render'
import type { Effect } from './effect.ts'

export interface ConfigChange {
  readonly before: Config
  readonly after: Config
  /** Whether anything sets the key afterwards. */
  readonly isSet: (path: string) => boolean
  /** The keys whose override changes. */
  readonly paths: readonly string[]
}

export type ConfigPreview = (change: ConfigChange) => Promise<readonly Effect[]>

/** The parts of a node that compare what a change does. A meta-only node has none. */
export interface ConfigPreviews {
  /** Topics and tenants. Only an engine's is used. */
  readonly topics: ConfigPreview
  /** Only a broker's is used. */
  readonly access: ConfigPreview
  /** The keys that stored data decides, in place of their configured value. */
  readonly overruled: () => readonly Pick<EffectiveSetting, 'path' | 'value' | 'source'>[]
}

/** This node's configuration now, and with other overrides. Rejects with configInvalid. */
export type ResolveConfig = (values: RuntimeValues) => Promise<Omit<ConfigChange, 'paths'>>
