// SPDX-License-Identifier: Apache-2.0
// Emulates another release. Loaded with --import, this file replaces the three modules that define a program's capabilities. The older
// release lacks one metadata command and one version of the inter-node protocol.

import { register } from 'node:module'
import { isMainThread } from 'node:worker_threads'
import { THIS_RELEASE, VERSION_FLOOR } from '#base/compatibility/releases'
import { PROTOCOL } from '../../src/server/grpc/wire/protocol-version.ts'

export type Release = 'older' | 'newer'

export const EMULATED_VERSIONS: Readonly<Record<Release, number>> = { older: VERSION_FLOOR, newer: THIS_RELEASE.version }

const VARIABLE = 'PRETENDED_RELEASE'

/** The environment variables that make a node emulate a release. */
export const emulationEnvironment = (release: Release): Readonly<Record<string, string>> => ({
  NODE_OPTIONS: `--import=${import.meta.url}`,
  [VARIABLE]: release,
})

/** The unbundled program, whose modules can be replaced individually. */
const SINGLE_MODULES = { '/dist/roles/robustmq.cjs': "import './main.js'" }

/** Re-exports everything else from the real module. The query string exempts that import from replacement. */
const programVersion = (version: number): string => `
  export * from './program-version.js?real'
  export const PROGRAM_VERSION = ${version}
  export const THIS_PROGRAM = {
    version: ${version},
    floor: ${VERSION_FLOOR},
    commandsSince: new Map([[32, ${EMULATED_VERSIONS.newer}], [33, ${EMULATED_VERSIONS.newer}]]),
  }`

const protocolUpTo = (max: number): string => `
  export * from './protocol-version.js?real'
  export const PROTOCOL = { min: ${PROTOCOL.min}, max: ${max} }`

/** Replacement modules, by path suffix. */
const MODULES: Readonly<Record<Release, Readonly<Record<string, string>>>> = {
  older: {
    ...SINGLE_MODULES,
    '/src/meta/program-version.js': programVersion(EMULATED_VERSIONS.older),
    // An entry with a command that is unknown ends the process.
    '/src/meta/machine/member.js': 'export class MemberMachine { commandTypes = [] }',
  },
  newer: {
    ...SINGLE_MODULES,
    '/src/meta/program-version.js': programVersion(EMULATED_VERSIONS.newer),
    '/src/server/grpc/wire/protocol-version.js': protocolUpTo(PROTOCOL.max + 1),
  },
}

interface Loaded {
  readonly format: string
  readonly shortCircuit?: boolean
  readonly source?: unknown
}

/** Node's module loader hook, which runs in a separate thread. */
export async function load(url: string, context: object, next: (url: string, context: object) => Promise<Loaded>): Promise<Loaded> {
  const modules = Object.entries(MODULES[process.env[VARIABLE] as Release])
  const source = modules.find(([ending]) => url.endsWith(ending))?.[1]
  return source === undefined ? next(url, context) : { format: 'module', shortCircuit: true, source }
}

if (isMainThread && process.env[VARIABLE] !== undefined) register(import.meta.url)
