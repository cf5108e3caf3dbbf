// Plans the campus sites for remote access: hub, firewalled with its login node, and proxied with
// its proxy. README.md describes them.

import { chmodSync, chownSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Star } from '../../e2e/namespaces.ts'
import type { Context } from '../../harness.ts'
import { bootMachine, type Account } from '../machine.ts'
import { layouts, type CampusSite, type SiteId, type SitePlan } from '../site.ts'
import {
  certificatePath,
  createCertificate,
  installFirewall,
  proxyUrl,
  startProxy,
  startWebServer,
  tunnelUrl,
  type Certificate,
} from './perimeter.ts'

/** The value of `api.shared`, and of GRIDNODE_DIR on the login node. */
export const sharedDirectory = '/sw/gridnode/firewalled'

/** Returns the names of the machines that these sites need besides their own. */
export function extraMachines(ids: readonly SiteId[]): string[] {
  return [
    ...(ids.includes('firewalled') ? ['login'] : []),
    ...(ids.includes('proxied') ? ['proxy'] : []),
  ]
}

/** Returns a function that adds what a site needs for its place in the network to its plan. */
export function openTopology(
  ctx: Context,
  network: Star,
  ids: readonly SiteId[],
): (plan: SitePlan) => SitePlan {
  const hasHub = ids.includes('hub')
  if (ids.includes('proxied') && ids[0] !== 'hub') throw new Error('proxied needs hub as founder')
  const certificate = hasHub ? createCertificate(ctx) : undefined
  const addressOf = (name: string): string => network.listen(name).split('/')[2]!
  const addHost = (root: Account, name: string, machine: string): void =>
    root.write('/etc/hosts', `${root.read('/etc/hosts')}${addressOf(machine)} ${name}\n`)

  const place = (plan: SitePlan): SitePlan => {
    switch (plan.id) {
      case 'hub':
        return extend(plan, {
          set: { 'network.relay': 'true', 'network.url': JSON.stringify(tunnelUrl) },
          prepare: (site) => startWebServer(site.user('root'), certificate!),
        })
      case 'firewalled':
        return extend(plan, {
          set: { 'api.remote': 'true', 'api.shared': JSON.stringify(sharedDirectory) },
          loginNode: {
            network: network.within('login'),
            shared: { [sharedDirectory]: createSharedDirectory(ctx) },
          },
          prepare: (site) => installFirewall(site.user('root'), { from: addressOf('login') }),
        })
      case 'proxied':
        return extend(plan, {
          set: { 'network.proxy': JSON.stringify(proxyUrl) },
          async prepare(site) {
            const machine = { hostname: 'proxy', accounts: [], mounts: {} }
            const proxy = await bootMachine(ctx, { ...machine, network: network.within('proxy') })
            addHost(proxy.account('root'), 'hub.example', 'hub')
            await startProxy(proxy.account('root'))
            addHost(site.user('root'), 'proxy', 'proxy')
            await installFirewall(site.user('root'), { to: addressOf('proxy') })
          },
        })
      default:
        return plan
    }
  }

  return (plan) => {
    if (!certificate) return place(plan)
    const prepare = (site: CampusSite): void => {
      trust(site.user('root'), certificate)
      // Only the proxy can resolve names for the site behind it.
      if (site.id !== 'proxied') addHost(site.user('root'), 'hub.example', 'hub')
    }
    return extend(place(plan), { env: { NODE_EXTRA_CA_CERTS: certificatePath }, prepare })
  }
}

/** The test's own options override those of `more`, and its `prepare` runs last. */
function extend(plan: SitePlan, more: Partial<SitePlan>): SitePlan {
  return {
    ...more,
    ...plan,
    set: { ...more.set, ...plan.set },
    env: { ...more.env, ...plan.env },
    async prepare(site) {
      await more.prepare?.(site)
      await plan.prepare?.(site)
    },
  }
}

function trust(root: Account, { certificate }: Certificate): void {
  root.write(certificatePath, certificate)
  root.write('/etc/profile.d/hub.sh', `export NODE_EXTRA_CA_CERTS=${certificatePath}\n`)
}

function createSharedDirectory(ctx: Context): string {
  const path = join(ctx.tmp(), 'shared')
  const { firstUid: serviceUid } = layouts.firewalled
  mkdirSync(path)
  chmodSync(path, 0o755)
  chownSync(path, serviceUid, serviceUid)
  return path
}
