// SPDX-License-Identifier: Apache-2.0
// ApiVersions. Clients pick the highest common version, so every advertised maximum must be implemented.
import { API_VERSIONS_KEY, type Api, type ApiRange, api, type ResponseOf } from '../codec/api.ts'
import { int16, int32, int64, list, nullableString, string, taggedStruct } from '../codec/field.ts'
import type { KafkaError } from '../codec/kafka-error.ts'
import type { Feature } from '../service.ts'

const REQUEST = { softwareName: nullableString.since(3, null), softwareVersion: nullableString.since(3, null) }
const RESPONSE = { error: int16, apis: list({ key: int16, lowest: int16, highest: int16 }), throttleMs: int32.since(1, 0) }
const FEATURES = {
  supportedFeatures: list({ name: string, min: int16, max: int16 }).or([]),
  featuresEpoch: int64.or(-1),
  finalizedFeatures: list({ name: string, max: int16, min: int16 }).or([]),
}

export const API_VERSIONS: Api<typeof REQUEST, typeof RESPONSE & typeof FEATURES> = {
  ...api({ name: 'ApiVersions', key: API_VERSIONS_KEY, versions: [0, 4], flexibleFrom: 3 }, REQUEST, RESPONSE),
  response: taggedStruct(RESPONSE, FEATURES, { supportedFeatures: [], featuresEpoch: -1, finalizedFeatures: [] }),
}

type Response = ResponseOf<typeof API_VERSIONS>

export const apiVersionsOf = (ranges: readonly ApiRange[], error: KafkaError): Response => ({
  error,
  apis: ranges
    .map(({ key, versions: [lowest, highest], advertisedFrom }) => ({ key, lowest: advertisedFrom ?? lowest, highest }))
    .sort((a, b) => a.key - b.key),
})

/** 3.9-IV0, as in inter.broker.protocol.version. Tools read a cluster's Kafka version from it. Unlike other features, it has no level 0. */
const METADATA_VERSION: Feature = { name: 'metadata.version', level: 21 }

export function withFeatures(response: Response, features: readonly Feature[], version: number): Response {
  const finalizedFeatures = [METADATA_VERSION, ...features].map(({ name, level }) => ({ name, max: level, min: level }))
  return {
    ...response,
    // Java clients before version 4 of the request fail on a minimum of 0.
    supportedFeatures: finalizedFeatures.map(({ name, max }) => ({
      name,
      min: name === METADATA_VERSION.name ? max : version < 4 ? 1 : 0,
      max,
    })),
    // Clients keep the levels with the highest epoch, and levels only rise.
    featuresEpoch: finalizedFeatures.reduce((sum, { max }) => sum + max, 0),
    finalizedFeatures,
  }
}
