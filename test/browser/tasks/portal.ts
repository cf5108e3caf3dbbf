// The web console of a campus site behind nginx and an OpenID Connect provider, and a browser that
// counts its user's clicks.

import { readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { secretPath } from '../../../node/console/sign-on/secret.ts'
import { openCampus, type Campus } from '../../campus/campus.ts'
import { relayPorts } from '../../campus/relay.ts'
import { setKey } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'
import { openChromium, type Page } from '../rig/browser.ts'
import { openSignOnServers } from '../rig/sign-on.ts'

export interface Portal {
  /** The console belongs to the site `embedded`. The other site runs Slurm. */
  readonly campus: Campus
  readonly page: Page
  /** Logs out the previous user, opens the console's address, signs in, and starts counting. */
  signIn(name: string): Promise<void>
  /** Prints the clicks since `signIn`, and fails if there were more, or if the page had an error. */
  finish(task: string, clicksMax: number): Promise<void>
}

const dataDirectory = '/srv/gridnode'
const authority = '/etc/ssl/university.pem'

/** A drop counts as one click, and a choice from a list as two. */
const reportClicks = `
  for (const type of ['pointerdown', 'drop']) addEventListener(type, () => clicked(1), true)
  addEventListener('change', ({ target }) => target.tagName === 'SELECT' && clicked(2), true)
  addEventListener('securitypolicyviolation', (event) => reportError(new Error(event.violatedDirective)))`

/** `bob` is an administrator and `eve` an auditor. */
export async function openPortal(ctx: Context): Promise<Portal> {
  const browser = await openChromium(ctx)
  // The socket has a path outside the site's machine only once the machine runs.
  const socket = join(ctx.tmp(), 'console.sock')
  const servers = await openSignOnServers(ctx, {
    method: 'oidc',
    socket,
    admins: ['bob'],
    auditors: ['eve'],
    set: { 'sign_on.require_account': 'true' },
  })
  const campus = await openCampus(ctx, {
    sites: {
      embedded: {
        // Guests pay nothing here, so this site is the debtor however long they run.
        set: { 'console.url': servers.set['console.url']!, 'tariff.core_hour': '"0 cr"' },
        env: { NODE_EXTRA_CA_CERTS: authority },
        modules: 'none',
        prepare(site) {
          const root = site.user('root')
          symlinkSync(root.path(join(dataDirectory, 'console.sock')), socket)
          root.write(authority, readFileSync(servers.certificate, 'utf8'))
        },
      },
      slurm: { modules: 'none' },
    },
  })
  await relayPorts(ctx, campus.network.within('embedded'), [String(servers.issuerPort)])
  const admin = campus.site('embedded').user('gridnode')
  for (const [key, value] of Object.entries(servers.set)) {
    setKey(admin.path(join(dataDirectory, 'gridnode.toml')), key, value)
  }
  await admin.run(`umask 077; cat >${secretPath(dataDirectory)}; gridnode admin reload`, {
    input: servers.secret,
  })

  const page = await browser.newPage()
  const errors: string[] = []
  let clicks = 0
  page.on('pageerror', (error) => errors.push(error.message))
  await page.exposeFunction('clicked', (count: number) => void (clicks += count))
  await page.addInitScript(reportClicks)
  return {
    campus,
    page,
    async signIn(name) {
      if (page.url().startsWith(servers.url)) {
        const reloaded = page.waitForEvent('load')
        await page.getByRole('button', { name: 'Log out' }).click()
        await reloaded
        await page.getByRole('button', { name: 'Sign in' }).waitFor()
      }
      await page.goto(servers.url)
      clicks = 0
      await servers.signIn(page, name)
    },
    async finish(task, clicksMax) {
      // Calls from the page arrive in order, so this one follows the last click.
      await page.evaluate('clicked(0)')
      process.stdout.write(`${task}: ${clicks} clicks\n`)
      assert.ok(clicks > 0 && clicks <= clicksMax, `${task} takes ${clicks} clicks`)
      assert.equal(errors.splice(0), [], 'the page has no errors')
    },
  }
}
