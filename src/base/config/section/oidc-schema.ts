// SPDX-License-Identifier: Apache-2.0
// The keys of [admin.oidc].

import { TENANT_NAME, TENANT_NAME_EXPECTED } from '../../tenant-name.ts'
import { SECURE_BASE_URL } from '../../token/issuer-url.ts'
import { boolean, choice, optional, section, tables, text, texts, type ValueOf } from '../key.ts'
import { whenChanged, whenGaining, whenSetTo } from '../key-risk.ts'
import { secret } from '../secret-key.ts'

const URL_OR_NOTHING = {
  pattern: { test: (url: string): boolean => url === '' || SECURE_BASE_URL.pattern.test(url) },
  expected: SECURE_BASE_URL.expected,
}
const NAME = { pattern: /^[^\0]{1,1024}$/su, expected: '1 to 1024 characters' }
const NAME_OR_NOTHING = { pattern: /^[^\0]{0,1024}$/su, expected: 'up to 1024 characters' }

export const OIDC = section('Single sign-on for operators, by OpenID Connect. Use the same settings on every node.', {
  issuer: text({
    default: '',
    ...URL_OR_NOTHING,
    risk: whenChanged('access-widens', 'other people can sign in'),
    text: 'URL of the issuer, exactly as in its iss claim. Empty disables single sign-on.',
  }),
  clientId: text({ default: '', ...NAME_OR_NOTHING, risk: 'none', text: 'Id of the client that is registered at the issuer.' }),
  clientSecret: secret({ default: '', ...NAME_OR_NOTHING, risk: 'none', text: 'Secret of that client. Empty for a public client.' }),
  deviceClientId: text({
    default: '',
    ...NAME_OR_NOTHING,
    risk: 'none',
    text: 'Id of the client for ctl login --sso. If empty, client_id and client_secret are used.',
  }),
  deviceClientSecret: secret({
    default: '',
    ...NAME_OR_NOTHING,
    risk: 'none',
    text: 'Secret of device_client_id. Empty for a public client.',
  }),
  clientAuth: choice({
    default: 'basic',
    values: ['basic', 'post'],
    aliases: { client_secret_basic: 'basic', client_secret_post: 'post' },
    risk: 'none',
    text: 'Whether the secret is sent in the Authorization header or in the request body.',
  }),
  publicUrl: secret({
    default: '',
    isPublicUrl: true,
    ...URL_OR_NOTHING,
    risk: 'none',
    text: 'URL at which browsers reach the console. With a trailing slash, it is the redirect URI to register at the issuer.',
  }),
  scopes: texts({
    default: ['openid', 'profile'],
    pattern: /^[!#-[\]-~]{1,256}$/,
    expected: 'one scope, without spaces',
    risk: 'none',
    text: 'Scopes to request; openid is always included. Some issuers send groups only for the scope "groups".',
  }),
  audience: text({
    default: '',
    ...NAME_OR_NOTHING,
    risk: whenChanged('access-widens', 'the API accepts other tokens'),
    text: 'The API accepts JWT access tokens of the issuer whose aud claim contains this. If empty, it accepts none.',
  }),
  acceptIdTokens: boolean({
    default: false,
    risk: whenSetTo(true, 'access-widens', 'the API accepts ID tokens'),
    text: 'The API also accepts ID tokens for audience, except those of logins. For Dex, whose access tokens are ID tokens.',
  }),
  groupsClaim: text({
    default: 'groups',
    ...NAME,
    risk: whenChanged('access-widens', 'people may get other roles'),
    text: 'Claim that lists the groups. Dots select nested claims.',
  }),
  nameClaim: text({
    default: 'preferred_username',
    ...NAME,
    risk: 'none',
    text: 'Claim that holds the name for the console and the audit log. A token without it is named by sub.',
  }),
  roles: tables(
    'Maps groups to roles. The first table whose group the person has applies; if it names a tenant, so does the first for each other tenant. Without one, the login is refused.',
    {
      group: text({ example: 'ops', ...NAME, text: 'A value of groups_claim.' }),
      role: choice({ example: 'operator', values: ['viewer', 'operator', 'admin'], text: 'Role of its members.' }),
      tenant: optional(
        text({
          example: 'acme',
          pattern: TENANT_NAME,
          expected: TENANT_NAME_EXPECTED,
          text: 'Confines its members to this tenant, which cannot be default. Without it they are operators of the cluster.',
        }),
      ),
    },
    { reload: true, risk: whenGaining('access-widens', 'further groups get a role') },
  ),
})

export type OidcSettings = ValueOf<typeof OIDC>
