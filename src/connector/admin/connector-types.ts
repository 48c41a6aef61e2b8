// SPDX-License-Identifier: Apache-2.0
// All connector types.
import type { z } from 'zod'
import { TWO_WAY_TYPES } from '../definition/definition.ts'
import { SINK_TYPES } from '../sink/sink-types.ts'
import { SOURCE_TYPES } from '../source/source-types.ts'

interface ConnectorType {
  readonly type: string
  readonly direction: 'out' | 'in' | 'both'
  readonly summary: string
  readonly schema: z.ZodObject
  readonly secrets: readonly string[]
  readonly hasNoFilter?: boolean
}

export const CONNECTOR_TYPES: readonly ConnectorType[] = Object.freeze([
  ...SINK_TYPES.map((sink) => ({ ...sink, direction: 'out' as const })),
  ...SOURCE_TYPES.map((source) => ({ ...source, direction: 'in' as const })),
  ...TWO_WAY_TYPES.map((twoWay) => ({ ...twoWay, direction: 'both' as const })),
])
