// SPDX-License-Identifier: Apache-2.0
// Drives a schema language synchronously.
import { Payload, type PayloadError } from '../../../src/schema/payload.ts'
import type { CompiledSchema, SchemaLanguage, UsedSchema } from '../../../src/schema/schema-language.ts'
import { WorkBudget } from '../../../src/schema/work-budget.ts'

export interface TestedSchema {
  readonly compiled: CompiledSchema
  readonly weight: number
  check(payload: string | Uint8Array): PayloadError | undefined
  obstacleFor(later: TestedSchema): string | undefined
}

export const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index))

export async function compilerOf(language: SchemaLanguage): Promise<(text: string, used?: readonly UsedSchema[]) => TestedSchema> {
  const compile = await language.load()
  return (text, used = []) => {
    const steps = compile(text, used)
    let weight = 0
    let step = steps.next()
    for (; !step.done; step = steps.next()) weight += step.value
    const compiled = step.value
    return {
      compiled,
      weight,
      check: (payload) => {
        const bytes = Buffer.concat([Buffer.from('before'), Buffer.from(payload), Buffer.from('behind')])
        return new Payload(bytes, 6, bytes.length - 6).checkAgainst(compiled)
      },
      obstacleFor: (later) => compiled.obstacleFor(later.compiled, new WorkBudget()),
    }
  }
}
