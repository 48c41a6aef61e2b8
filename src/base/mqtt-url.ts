// SPDX-License-Identifier: Apache-2.0
// MQTT.js parses a URL with `url.parse`, for which Node.js 24 prints a deprecation warning. Its callers pass the parts instead.
import { PlatformError } from './error.ts'
import { ERROR_CODES } from './error-code.ts'

/** The options that MQTT.js would derive from an mqtt, mqtts, ws or wss URL. Throws configInvalid. */
export function mqttUrlOptions(text: string) {
  if (!URL.canParse(text)) throw new PlatformError(ERROR_CODES.configInvalid, 'the address of the broker is not a valid URL')
  const { protocol, username, password, hostname, port, pathname, search, searchParams } = new URL(text)
  const clientId = searchParams.get('clientId')
  return {
    protocol: protocol.slice(0, -1) as 'mqtt' | 'mqtts' | 'ws' | 'wss',
    // Only the web's schemes get an international name in Punycode.
    host: new URL(`http://${hostname || 'localhost'}`).hostname.replace(/^\[|\]$/g, ''),
    path: pathname + search,
    ...(port !== '' && { port: Number(port) }),
    ...(username !== '' && { auth: decodeURIComponent(password === '' ? username : `${username}:${password}`) }),
    ...(clientId !== null && { query: { clientId } }),
  }
}
