// SPDX-License-Identifier: Apache-2.0
// ApiVersions. Clients pick the highest common version, so every advertised maximum must be implemented.
import { API_VERSIONS_KEY, type ApiRange, api, type ResponseOf } from '../codec/api.ts'
import { int16, int32, list, nullableString } from '../codec/field.ts'
import type { KafkaError } from '../codec/kafka-error.ts'

export const API_VERSIONS = api(
  { name: 'ApiVersions', key: API_VERSIONS_KEY, versions: [0, 4], flexibleFrom: 3 },
  { softwareName: nullableString.since(3, null), softwareVersion: nullableString.since(3, null) },
  { error: int16, apis: list({ key: int16, lowest: int16, highest: int16 }), throttleMs: int32.since(1, 0) },
)

export const apiVersionsOf = (ranges: readonly ApiRange[], error: KafkaError): ResponseOf<typeof API_VERSIONS> => ({
  error,
  apis: ranges
    .map(({ key, versions: [lowest, highest], advertisedFrom }) => ({ key, lowest: advertisedFrom ?? lowest, highest }))
    .sort((a, b) => a.key - b.key),
})
