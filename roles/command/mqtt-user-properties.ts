// SPDX-License-Identifier: Apache-2.0
// Keeps the order of user properties in the commands that use MQTT.js. Its parser groups them by name, and drops an empty value whose
// name is repeated. The parser has no option for that, so two of its methods are wrapped.
import { parser } from 'mqtt-packet'
import type { MessageProperties } from '#cli'

type Pairs = MessageProperties['userProperties']

interface Parser {
  _parseStringPair(): { readonly name: string; readonly value: string }
  _parseProperties(): object | false
}

const PAIRS = Symbol('user properties')
const prototype = Object.getPrototypeOf(parser()) as Parser
const { _parseStringPair: parsePair, _parseProperties: parseProperties } = prototype

prototype._parseProperties = function () {
  const pairs: [string, string][] = []
  this._parseStringPair = () => {
    const pair = parsePair.call(this)
    pairs.push([pair.name, pair.value])
    return pair
  }
  const properties = parseProperties.call(this)
  return properties && Object.assign(properties, { [PAIRS]: pairs })
}

/** Takes the `properties` of a received packet. */
export const userPropertiesIn = (properties: object): Pairs => (properties as { readonly [PAIRS]?: Pairs })[PAIRS] ?? []

/** The encoder takes a list of objects, which its types omit. */
export const inOrder = (list: Pairs): Record<string, string> => list.map(([name, value]) => ({ [name]: value })) as never
