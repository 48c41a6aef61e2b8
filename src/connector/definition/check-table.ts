// SPDX-License-Identifier: Apache-2.0
// Validates a connector's table without running the connector.

import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { PLAIN_MESSAGES } from '#contract/http/issue-message'
import { PAYLOAD_TYPES } from '#contract/record/payload'
import { compileExpression } from '#search'
import { type ConnectorTable, schemaOf, TYPES } from './definition.ts'
import { referenceErrorIn, resolveSecrets, type SecretStores } from './secrets.ts'
import { type SettingError, settingErrorsIn } from './setting-error.ts'

/**
 * Returns all errors in the table. A key whose secret is not in this process's `environment` is skipped, because the secret may exist
 * where the connector runs.
 */
export async function checkTable(table: ConnectorTable, environment: SecretStores['environment']): Promise<readonly SettingError[]> {
  const schema = schemaOf(table)
  if (schema === undefined) return [{ key: 'type', problem: table['type'] === undefined ? ' is missing' : `: expected one of ${TYPES}` }]
  const places = {
    allowedHosts: undefined,
    environment,
    disk: { open: () => Promise.reject(new PlatformError(ERROR_CODES.notFound, 'the data is not open yet')) },
  }
  const mistakes: SettingError[] = []
  const unknown = new Set<string>()
  const resolved: Record<string, unknown> = {}
  for (const [key, value] of Object.entries(table)) {
    const misnamed = referenceErrorIn(value)
    if (misnamed !== undefined) mistakes.push({ key, problem: `: ${misnamed}` })
    resolved[key] = await resolveSecrets(value, places).catch((error: unknown) => {
      if (!isPlatformError(error, ERROR_CODES.configInvalid)) throw error
      unknown.add(key)
      return value
    })
  }
  const { error } = schema.safeParse(resolved, PLAIN_MESSAGES)
  const refused = error === undefined ? [] : settingErrorsIn(error, schema, resolved)
  const known = refused.filter(({ key }) => !unknown.has(key.split('.', 1)[0] as string))
  return [...mistakes, ...known, ...(await checkExpressions(table))]
}

async function checkExpressions({ each, where, set, payload_type: stated }: ConnectorTable): Promise<readonly SettingError[]> {
  const payloadType = PAYLOAD_TYPES.find((type) => type === stated)
  const computed = typeof set === 'object' && set !== null ? Object.entries(set) : []
  const mistakes: SettingError[] = []
  for (const [key, text] of [...Object.entries({ each, where }), ...computed.map(([name, one]) => [`set.${name}`, one] as const)]) {
    if (typeof text !== 'string') continue
    try {
      await compileExpression(text, { hasItem: each !== undefined && key !== 'each', hasAuthor: true, payloadType })
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.configInvalid)) mistakes.push({ key, problem: `: ${messageOf(error)}` })
      // Without the CEL package, expressions cannot be checked. The connector reports the missing package when it starts.
      else if (!isPlatformError(error, ERROR_CODES.platformUnsupported)) throw error
    }
  }
  return mistakes
}
