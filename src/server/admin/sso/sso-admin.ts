// SPDX-License-Identifier: Apache-2.0
// Admin routes for the steps of single sign-on, and for its sessions.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type ApiRoute, ROLES, route, TIME } from '#contract/http/route'
import { TENANT_ROLES } from '../tenant-selector.ts'
import type { SingleSignOn, SsoLogin } from './single-sign-on.ts'
import type { SsoSessions } from './sso-sessions.ts'

const TAG = 'Single sign-on'
const TICKET = z.string().max(8192).describe('Identifies the login. Keep it to yourself until the login is finished.')
const LOGIN = z
  .object({
    token: z.string().describe('Send it as `Authorization: Bearer …`.'),
    expiresAt: TIME,
    name: z.string(),
    role: z.enum(ROLES),
    tenant: z.string().optional().describe('The tenant of requests that name none.'),
    tenants: TENANT_ROLES,
  })
  .meta({ id: 'SsoLogin' })
const SESSION = z
  .object({
    id: z.string(),
    name: z.string(),
    role: z.enum(ROLES),
    tenantId: z.number().int().optional().describe("The id of the session's default tenant. Absent for an operator of the cluster."),
    tenants: z.array(z.string()).describe('The tenants to which the session is confined.'),
    issuer: z.string(),
    subject: z.string().describe('The `sub` claim, which identifies the person at the issuer.'),
    address: z.string(),
    createdAt: TIME,
    expiresAt: TIME,
  })
  .meta({ id: 'SsoSession' })

const STEP = {
  method: 'post',
  tag: TAG,
  role: 'anyone',
  bodyBytesMax: 32 * 1024,
  failures: [
    ERROR_CODES.notFound,
    ERROR_CODES.notAuthenticated,
    ERROR_CODES.notPermitted,
    ERROR_CODES.quotaExceeded,
    ERROR_CODES.unreachable,
  ],
  risk: 'none',
} as const
/** RFC 8628 section 3.2. */
const POLL_SECONDS_DEFAULT = 5

/** `sso` is undefined on a node without [admin.oidc], which still accepts and manages the sessions that others open. */
export const ssoRoutes = (sso: SingleSignOn | undefined, sessions: SsoSessions): readonly ApiRoute[] => [
  ...codeFlowRoutes(sso),
  ...deviceFlowRoutes(sso),
  ...sessionRoutes(sessions),
]

function configured(sso: SingleSignOn | undefined): SingleSignOn {
  if (sso !== undefined) return sso
  throw new PlatformError(ERROR_CODES.notFound, 'single sign-on is not configured on this node: see [admin.oidc]')
}

const loginResponse = ({ token, expiresMs, caller: { name, role, tenant, tenants } }: SsoLogin) => ({
  token,
  expiresAt: formatRfc3339(expiresMs),
  name,
  role,
  tenant,
  tenants,
})

const codeFlowRoutes = (sso: SingleSignOn | undefined): readonly ApiRoute[] => [
  route(
    {
      method: 'get',
      path: '/sso/status',
      tag: TAG,
      summary: 'Show whether single sign-on is configured',
      role: 'anyone',
      reply: z.object({ enabled: z.boolean(), consoleUrl: z.string().optional().describe('Where the issuer sends the browser back.') }),
    },
    async () => (sso === undefined ? { enabled: false } : { enabled: true, consoleUrl: sso.consoleUrl }),
  ),
  route(
    {
      ...STEP,
      path: '/sso/start',
      summary: 'Start a login in the browser',
      reply: z.object({ url: z.string().describe("The issuer's login page."), ticket: TICKET }),
    },
    async ({ caller }) => configured(sso).startCode(caller.address),
  ),
  route(
    {
      ...STEP,
      path: '/sso/finish',
      summary: 'Finish a login in the browser',
      body: z.strictObject({ ticket: TICKET, query: z.string().describe('The query string with which the issuer sent the browser back.') }),
      reply: LOGIN,
    },
    async ({ body: { ticket, query }, caller }) => loginResponse(await configured(sso).finishCode(ticket, query, caller.address)),
  ),
]

const deviceFlowRoutes = (sso: SingleSignOn | undefined): readonly ApiRoute[] => [
  route(
    {
      ...STEP,
      path: '/sso/device/start',
      summary: 'Start a login for a terminal',
      reply: z.object({
        url: z.string().describe('The page on which the person confirms the code.'),
        userCode: z.string(),
        intervalSeconds: z.number().describe('How long to wait before each attempt to finish.'),
        ticket: TICKET,
      }),
    },
    async ({ caller }) => {
      const { device, ticket } = await configured(sso).startDevice(caller.address)
      const url = device.verification_uri_complete ?? device.verification_uri
      return { url, userCode: device.user_code, intervalSeconds: device.interval ?? POLL_SECONDS_DEFAULT, ticket }
    },
  ),
  route(
    {
      ...STEP,
      path: '/sso/device/finish',
      summary: 'Finish a login for a terminal, if the person has confirmed it',
      body: z.strictObject({
        ticket: TICKET,
        tenant: z.string().max(63).optional().describe("Which of the person's tenants becomes the default of the session."),
      }),
      reply: z.object({
        status: z.enum(['done', 'pending', 'slow-down']).describe('slow-down: pending, and the interval grows by 5 seconds.'),
        login: LOGIN.optional(),
      }),
    },
    async ({ body: { ticket, tenant }, caller }) => {
      const login = await configured(sso).finishDevice(ticket, caller.address, tenant)
      return typeof login === 'string' ? { status: login } : { status: 'done' as const, login: loginResponse(login) }
    },
  ),
]

const sessionRoutes = (sessions: SsoSessions): readonly ApiRoute[] => [
  route(
    {
      method: 'get',
      path: '/sso-sessions',
      tag: TAG,
      summary: 'List SSO sessions',
      role: 'admin',
      reply: z.object({ data: z.array(SESSION) }),
    },
    async () => ({
      data: sessions.list().map(([id, session]) => ({
        id,
        name: sessions.nameOf(session),
        role: session.role,
        tenantId: session.tenantId,
        tenants: sessions.grantsIn(session).flatMap(({ tenant }) => tenant ?? []),
        issuer: session.issuer,
        subject: session.subject,
        address: session.address,
        createdAt: formatRfc3339(session.createdMs),
        expiresAt: formatRfc3339(session.expiresMs),
      })),
    }),
  ),
  route(
    {
      method: 'delete',
      path: '/sso-sessions/{session}',
      tag: TAG,
      summary: 'Revoke an SSO session, or all sessions of a person',
      role: 'admin',
      params: z.object({ session: z.string().min(1).max(512).describe('The id of a session, or a name or subject.') }),
      failures: [ERROR_CODES.notFound],
      risk: 'none',
    },
    async ({ params: { session } }) => {
      if ((await sessions.revoke(session)) === 0)
        throw new PlatformError(ERROR_CODES.notFound, `there is no SSO session with the id, name or subject '${session}'`)
    },
  ),
]
