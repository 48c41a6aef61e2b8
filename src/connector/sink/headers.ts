// SPDX-License-Identifier: Apache-2.0
// Groups headers or user properties, whose names may repeat.

/** As kafkajs and MQTT.js take them. Values of one name keep their order. */
export function byName<T>(headers: readonly (readonly [string, T])[]): Record<string, T[]> {
  const values = Object.create(null) as Record<string, T[]>
  for (const [name, value] of headers) {
    values[name] ??= []
    values[name].push(value)
  }
  return values
}
