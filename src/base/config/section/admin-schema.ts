// SPDX-License-Identifier: Apache-2.0
// The keys of [admin]: who may use the admin API. Its address is http_host and http_port.

import { boolean, choice, duration, section } from '../key.ts'
import { secret } from '../secret-key.ts'

const REGISTRY_OPENINGS = ['none', 'read', 'register'] as const
export type RegistryOpening = (typeof REGISTRY_OPENINGS)[number]

export const ADMIN = section('The admin API. Its operators are no users of MQTT.', {
  password: secret({
    default: '',
    pattern: /^$|^.{8,1024}$/su,
    expected: '8 to 1024 characters, or nothing',
    text: 'Password of the operator admin, set anew at each start. Without one, the first start draws a password and writes it to data_path/admin-password.',
  }),
  tokenLifetime: duration({ default: '1h', min: '1m', max: '30d', text: 'How long a login is valid.' }),
  tls: boolean({
    default: false,
    text: 'Whether http_port serves HTTPS instead of HTTP, with the certificates of [tls]. This includes health checks and metrics.',
  }),
  forwardedFor: boolean({
    default: false,
    text: 'Whether http_port takes client addresses from the X-Forwarded-For header of security.trusted_proxies. Only for proxies that set this header on every request.',
  }),
  registryOpen: choice({
    default: 'none',
    values: REGISTRY_OPENINGS,
    text: 'What callers of the schema registry at /registry may do without credentials: "none", "read", or "register", which also lets them add schemas and set their compatibility. For networks where everybody who reaches the port is trusted.',
  }),
})
