// Sign-on, Log out and login links in Chromium, behind nginx with the configuration of docs/deploy
// and with a real OpenID Connect provider.

import { once } from 'node:events'
import { chmodSync, writeFileSync } from 'node:fs'
import { request, type IncomingMessage, type RequestOptions } from 'node:http'
import { join } from 'node:path'
import { secretPath } from '../../node/console/sign-on/secret.ts'
import type { ActsPage } from '../../protocol/api/console.ts'
import type { NewLink } from '../../protocol/api/sign-on.ts'
import { gridnodeAs, run } from '../e2e/command.ts'
import { jobOf, openFederation } from '../e2e/federation.ts'
import type { Site } from '../e2e/site.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { openChromium, type Page } from './rig/browser.ts'
import { hasNoFaults } from './rig/open-console.ts'
import { openSignOn } from './rig/sign-on.ts'

const t = suite('sign-on in a browser')
let site: Site
let page: Page
let folder: string

t.before(async (ctx) => {
  site = (await openFederation(ctx, { sites: [{ name: 'a.example' }] })).sites[0]!
  page = await (await openChromium(ctx)).newPage()
  folder = ctx.tmp()
})

const gridnode = (...words: string[]) => gridnodeAs(site, words, { user: 'ada', folder })
const alert = (): Promise<string> => page.locator('main.login [role=alert]').innerText()
const signInButton = () => page.getByRole('button', { name: 'Sign in' })

async function logOut(): Promise<void> {
  const reloaded = page.waitForEvent('load')
  await page.getByRole('button', { name: 'Log out', exact: true }).click()
  await reloaded
  await page.getByText('You have logged out').waitFor()
}

async function reconfigure(ctx: Context, set: Record<string, string>): Promise<void> {
  site.configure(ctx, set)
  await site.bringUp()
}

async function auditLog(): Promise<string[]> {
  const { rows } = await site.client.get<ActsPage>('/v1/acts')
  return rows.map(({ who, what }) => `${who}: ${what}`)
}

t(
  "OpenID Connect signs a user in to the user's own jobs, and explains each refusal",
  async (ctx) => {
    const signOn = await openSignOn(ctx, site, { method: 'oidc' })
    const job = (
      await gridnode('submit', '--quiet', '--hold', '--name', 'from-shell', '--', 'true')
    ).out.trim()
    await page.goto(`${signOn.url}#/jobs/${job}`)
    signOn.isDown = true
    await signInButton().click()
    assert.match(await alert(), 'identity provider is not available (status 503)')
    await hasNoFaults(page)
    signOn.isDown = false

    await signOn.signIn(page, '#2')
    assert.match(await alert(), 'did not send the claim preferred_username')
    const returning = page.waitForRequest((one) => one.url().startsWith(`${signOn.url}?code=`))
    await signOn.signIn(page, 'ada')
    await page.getByRole('heading', { name: 'from-shell' }).waitFor()
    assert.equal(page.url(), `${signOn.url}#/jobs/${job}`, 'the requested page, without the code')
    assert.ok((await auditLog()).includes('ada: sign-on --method oidc --role user'))

    await logOut()
    assert.match(await page.innerText('main'), 'may still be signed in at your institution')
    await page.goto((await returning).url())
    assert.match(await alert(), 'already used or began in another tab')
    await page.route('**/auth?*', (route) =>
      route.continue({ url: route.request().url().replace('&nonce=', '$&x') }),
    )
    await signOn.signIn(page, 'ada')
    assert.match(await alert(), /not accepted .*"nonce"/)
    await page.unrouteAll()
    await signOn.signIn(page, 'ada#2')
    assert.match(await alert(), 'belongs to another account of the identity provider')

    writeFileSync(secretPath(site.directory), 'wrong')
    await signOn.signIn(page, 'ada')
    assert.match(await alert(), "rejected this site's credentials")
    assert.ok(!site.log().includes(signOn.secret))

    chmodSync(secretPath(site.directory), 0o640)
    const [reload, health] = await Promise.all([gridnode('reload'), gridnode('health')])
    assert.match(reload.err, 'is accessible to other accounts')
    assert.match(health.out.replaceAll(/\s+/g, ' '), 'is accessible to other accounts')
  },
)

t(
  "[ALLOW-15] a provider's group admits commands and tokens to a project until it is dropped or expires",
  async (ctx) => {
    const set = { 'sign_on.groups_claim': '"groups"', 'api.remote': 'true' }
    const signOn = await openSignOn(ctx, site, { method: 'oidc', set })
    // The previous test has bound the name ada to another provider.
    const bob = { user: 'bob', folder: ctx.tmp() }
    const asBob = (...words: string[]) => gridnodeAs(site, words, bob)
    const group = 'urn:example:group:physics@uni.example'
    const grant =
      'allocation set --project physics --amount 5000 --start 2020-01-01 --end 2999-12-31'
    const granted = await asBob(
      ...grant.split(' '),
      '--member',
      `claim:${group}`,
      '--member',
      '%no-such-group',
    )
    assert.equal(granted.code, 0, granted.err)
    const env = {
      GRIDNODE_TOKEN: (await asBob('token', 'add', 'ci', '--scope', 'submit')).out.trim(),
    }
    const submit = [
      'submit',
      '--quiet',
      '--project',
      'physics',
      '--begin',
      'now+1day',
      '--',
      'true',
    ]
    const withToken = () => run(site.program, submit, { env, cwd: ctx.tmp() })
    const signIn = async (groups: unknown): Promise<void> => {
      signOn.groups.set('bob', groups)
      await page.goto(`${signOn.url}#/money`)
      await signOn.signIn(page, 'bob')
    }
    assert.match((await asBob(...submit)).err, /not a member[^]*sign\s+in/)
    await signIn(['staff', group, 7])
    await page.getByText('in total; ends on 2999-12-31').waitFor()
    await logOut()
    const submitted = await withToken()
    assert.equal(submitted.code, 0, submitted.err)

    await signIn(undefined)
    await logOut()
    assert.match((await withToken()).err, 'not a member of project physics')

    await signIn(group)
    await logOut()
    const job = (await asBob(...submit)).out.trim()
    await reconfigure(ctx, { 'sign_on.groups_lifetime': '"1s"' })
    await eventually(async () => {
      await site.client.post('/v1/reload', {})
      return (await jobOf(site, job)).state === 'held'
    })
    assert.match((await withToken()).err, 'not a member of project physics')
  },
)

t(
  'only the authenticating proxy can assert a user name, and only the config grants a role',
  async (ctx) => {
    const port = await freePort()
    const set = { 'console.listen': `"127.0.0.1:${port}"` }
    const signOn = await openSignOn(ctx, site, { method: 'proxy', admins: ['cat'], set })
    const socket = { socketPath: join(site.directory, 'console.sock') }
    const statusOf = async (target: RequestOptions, ...values: string[]): Promise<unknown> => {
      const headers = { 'x-gridnode-sign-on': values, 'x-remote-user': 'cat' }
      const sent = request({ ...target, path: `/sign-on?state=${'s'.repeat(43)}`, headers }).end()
      const [response] = (await once(sent, 'response')) as [IncomingMessage]
      return response.resume().statusCode
    }
    const valid = `${signOn.secret} cat`
    assert.equal(await statusOf(socket, valid), 303)
    assert.equal(await statusOf(socket), 403)
    assert.equal(await statusOf(socket, `${'0'.repeat(64)} cat`), 403)
    assert.equal(await statusOf(socket, valid, valid), 403)
    assert.equal(await statusOf({ host: '127.0.0.1', port }, valid), 403)
    const headers = { 'x-gridnode-sign-on': 'forged cat' }
    assert.equal((await page.request.get(`${signOn.url}sign-on`, { headers })).status(), 401)
    assert.equal((await page.request.get(`${signOn.url}v1/health`, { headers })).status(), 401)

    await page.goto(`${signOn.url}#/acts`)
    await signOn.signIn(page, 'root')
    assert.match(await alert(), 'system account')
    await signOn.signIn(page, 'cat')
    await page.getByText('sign-on --method proxy --role admin').waitFor()

    await reconfigure(ctx, { 'sign_on.admins': '[]', 'sign_on.auditors': '["cat"]' })
    await page.reload()
    assert.match(await alert(), 'no longer logged in')
    const opening = page.waitForResponse((one) => one.url().endsWith('/v1/session') && one.ok())
    await signOn.signIn(page, 'cat')
    const { isAdmin, isAuditor } = (await (await opening).json()) as Record<string, boolean>
    assert.equal([isAdmin, isAuditor], [false, true])
    await logOut()

    const issue = async (user: string): Promise<NewLink> =>
      JSON.parse((await gridnode('users', 'link', user, '--json')).out) as NewLink
    const [kept, revoked] = [await issue('dan'), await issue('eve')]
    assert.match(
      (await gridnode('users', 'unlink', revoked.id)).out,
      'revoked the login link of eve',
    )
    await page.goto(revoked.link)
    assert.match(await alert(), 'was used or revoked')
    await page.goto(kept.link)
    await page.locator('header.top').getByText('dan').waitFor()
    await issue('fay')
    assert.match((await gridnode('users', 'remove', 'fay')).out, 'removed the login links')
    assert.equal(await site.client.get('/v1/links'), [])
    assert.ok((await auditLog()).includes(`dan: login --link ${kept.id}`))
  },
)
