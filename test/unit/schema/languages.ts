// SPDX-License-Identifier: Apache-2.0
// Drives a schema language synchronously.
import { Payload, type PayloadError } from '../../../src/schema/payload.ts'
import {
  type ComparisonRules,
  compileAtOnce,
  type ParsedSchema,
  type SchemaLanguage,
  type UsedSchema,
} from '../../../src/schema/schema-language.ts'
import { WorkBudget } from '../../../src/schema/work-budget.ts'

export interface TestedSchema {
  readonly parsed: ParsedSchema
  readonly weight: number
  check(payload: string | Uint8Array): PayloadError | undefined
  obstacleFor(later: TestedSchema, rules?: ComparisonRules): string | undefined
}

export const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index))

export async function compilerOf(language: SchemaLanguage): Promise<(text: string, used?: readonly UsedSchema[]) => TestedSchema> {
  const [compile, parse] = [await language.load(), await language.loadParser()]
  return (text, used = []) => {
    const steps = compile(text, used)
    let weight = 0
    let step = steps.next()
    for (; !step.done; step = steps.next()) weight += step.value
    const compiled = step.value
    const parsed = compileAtOnce(parse(text, used))
    if (parsed.defect !== undefined) throw new Error(parsed.defect)
    return {
      parsed,
      weight,
      check: (payload) => {
        const bytes = Buffer.concat([Buffer.from('before'), Buffer.from(payload), Buffer.from('behind')])
        return new Payload(bytes, 6, bytes.length - 6).checkAgainst(compiled)
      },
      obstacleFor: (later, rules = {}) => parsed.obstacleFor(later.parsed, new WorkBudget(), rules),
    }
  }
}
