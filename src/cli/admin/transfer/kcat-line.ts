// SPDX-License-Identifier: Apache-2.0
// Translates the lines that `kcat -C -J` prints into those of the Kafka import.
import { isJsonObject, type JsonObject } from '#base/text/json'

export const isKcatLine = (line: JsonObject): boolean => ['topic', 'partition', 'offset', 'key'].every((name) => name in line)

/** kcat copies bytes into its strings as they are, so a line that is not UTF-8 is read as `latin1`. The server checks the types. */
export function fromKcat(line: JsonObject, encoding: 'utf8' | 'latin1'): JsonObject {
  const { topic, partition, offset, ts, key, payload, headers = [] } = line
  const base64 = (value: unknown): string | undefined =>
    value === null || value === undefined
      ? undefined
      : (typeof value === 'string' ? Buffer.from(value, encoding) : Buffer.from(JSON.stringify(value))).toString('base64')
  // Names and values alternate, except in the object that versions before 1.4 print.
  const flat: readonly unknown[] = isJsonObject(headers) ? Object.entries(headers).flat() : [headers ?? []].flat()
  return {
    kafkaTopic: topic,
    partition,
    partitionCount: 0,
    offset,
    timestamp: ts,
    key: base64(key),
    keyEncoding: 'base64',
    headers: flat.flatMap((name, at) =>
      at % 2 === 0 ? { name: Buffer.from(String(name), encoding).toString(), value: base64(flat[at + 1]), encoding: 'base64' } : [],
    ),
    ...(payload === null && { tombstone: true }),
    payload: payload === null ? '' : base64(payload),
    payloadEncoding: 'base64',
  }
}
