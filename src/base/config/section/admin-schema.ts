// SPDX-License-Identifier: Apache-2.0
// The keys of [admin]. The server's address is set by http_host and http_port.

import { boolean, choice, duration, section } from '../key.ts'
import { whenChanged, whenLater, whenRaised, whenSetTo } from '../key-risk.ts'
import { secret } from '../secret-key.ts'
import { OIDC } from './oidc-schema.ts'

const REGISTRY_ACCESS_LEVELS = ['none', 'read', 'register'] as const
export type RegistryAccessLevel = (typeof REGISTRY_ACCESS_LEVELS)[number]

export const ADMIN = section('The admin API. Operator accounts are separate from the users of clients.', {
  password: secret({
    default: '',
    pattern: /^$|^.{8,1024}$/su,
    expected: '8 to 1024 characters, or nothing',
    risk: whenChanged('access-widens', 'the operator "admin" logs in with another password'),
    text: 'Password of the operator "admin", applied at every start. If empty, the first start generates one and writes it to data_path/admin-password.',
  }),
  tokenLifetime: duration({
    default: '1h',
    min: '1m',
    max: '30d',
    risk: whenRaised('access-widens', 'logins stay valid for longer'),
    text: 'How long a login is valid.',
  }),
  tls: boolean({
    default: false,
    risk: whenSetTo(false, 'access-widens', 'operators send their passwords without TLS'),
    text: 'Whether http_port serves HTTPS instead of HTTP, with the certificates of [tls]. This includes health checks and metrics.',
  }),
  forwardedFor: boolean({
    default: false,
    risk: whenSetTo(true, 'access-widens', 'trusted proxies can name any client address, on which rules and bans rely'),
    text: 'Whether http_port takes client addresses from the X-Forwarded-For header of security.trusted_proxies. Only for proxies that set this header on every request.',
  }),
  registryOpen: choice({
    default: 'none',
    values: REGISTRY_ACCESS_LEVELS,
    risk: whenLater(REGISTRY_ACCESS_LEVELS, 'access-widens', 'anyone can use more of the schema registry'),
    text: 'Unauthenticated access to the schema registry at /registry. "register" also allows adding schemas and setting their compatibility. For trusted networks only.',
  }),
  oidc: OIDC,
})
