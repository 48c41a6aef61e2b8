// SPDX-License-Identifier: Apache-2.0
// Validates the credential settings that S3 archives and the S3 sink share: an access key, a web identity, or the node's role.
import type { Conflict } from './config/config-error.ts'

/** Where the node's own role comes from: EC2's instance metadata, or the agent of EKS Pod Identity or ECS. */
export const ROLE_SOURCES = ['instance', 'container'] as const
export type RoleSource = (typeof ROLE_SOURCES)[number]

const KEY_SETTINGS = ['access_key', 'secret_key', 'session_token'] as const
const ROLE_SETTINGS = ['role_arn', 'sts_url'] as const

type CredentialSetting = (typeof KEY_SETTINGS | typeof ROLE_SETTINGS)[number] | 'web_identity_token_file' | 'node_role'

export const isAmazonHost = (host: string): boolean => /\.amazonaws\.com(\.cn)?$/.test(host)

export const amazonEndpoint = (service: 's3' | 'sts', region = ''): string =>
  `https://${service}.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`

/** `url` is the S3 endpoint; undefined for Amazon's. */
export function checkS3Credentials(isSet: (key: CredentialSetting) => boolean, url: string | undefined): readonly Conflict[] {
  const missing = (keys: readonly CredentialSetting[], expected: string) =>
    keys.filter((key) => !isSet(key)).map((path) => ({ path, expected }))
  const unwanted = (keys: readonly CredentialSetting[], expected: string) => keys.filter(isSet).map((path) => ({ path, expected }))
  if (isSet('node_role'))
    return unwanted([...KEY_SETTINGS, ...ROLE_SETTINGS, 'web_identity_token_file'], 'no value together with node_role')
  if (!isSet('web_identity_token_file')) {
    return [
      ...missing(['access_key', 'secret_key'], 'a value, which type = "s3" needs unless node_role or web_identity_token_file is set'),
      ...unwanted(ROLE_SETTINGS, 'web_identity_token_file as well'),
    ]
  }
  // A token that is meant for another provider must not be sent to Amazon by default.
  const isAmazon = url === undefined || (URL.canParse(url) && isAmazonHost(new URL(url).hostname))
  return [
    ...unwanted(KEY_SETTINGS, 'no value together with web_identity_token_file'),
    ...(isAmazon
      ? missing(['role_arn'], 'the role to assume with the token')
      : missing(['sts_url'], 'the STS endpoint of the server in url')),
  ]
}
