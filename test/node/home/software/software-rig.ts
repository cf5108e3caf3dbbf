// Creates a software tree and the service that exports it, with real packer processes.

import { execFileSync } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { zstdDecompressSync } from 'node:zlib'
import type { Context as Command } from '../../../../cli/base/command.ts'
import {
  describeSiteLayers,
  listedLayerOf,
  siteArchives,
} from '../../../../cli/submit/software/site-layers/site-layers.ts'
import {
  openSiteSoftware,
  type SoftwareParts,
} from '../../../../node/home/software/site-software.ts'
import { openChunkStore } from '../../../../node/staging/chunk-store.ts'
import type {
  SiteLayer,
  SiteLayerRequest,
  SiteLayersBody,
} from '../../../../protocol/api/site-software.ts'
import { modulePackages } from '../../../campus/software.ts'
import { assert, type Context } from '../../../harness.ts'

export const line = { show() {}, transfer() {}, print() {}, clear() {} }

export function shell(cwd: string, script: string): string {
  return execFileSync('bash', ['-ec', script], { cwd, encoding: 'utf8' })
}

export const tcl = (...lines: string[]): string => ['#%Module', ...lines, ''].join('\n')

/** Returns a profile that defines `module`. */
export function profileOf(ctx: Context, isLmod: boolean, modulePath: string): string {
  if (!existsSync(modulePackages)) ctx.skip('run test/campus/install-modules')
  const profile = `${ctx.tmp()}/profile`
  const command = isLmod
    ? `${modulePackages}/lmod/usr/share/lmod/lmod/libexec/lmod`
    : `tclsh ${modulePackages}/environment-modules/usr/lib/*/modulecmd.tcl`
  writeFileSync(
    profile,
    `export MODULEPATH=${modulePath} LMOD_FAST_TCL_INTERP=no\nmodule() { eval "$(${command} bash "$@")"; }`,
  )
  return profile
}

/** In `files`, paths are relative to the tree, and `@` stands for it. */
export function createTree(
  ctx: Context,
  files: Readonly<Record<string, string | Uint8Array>>,
): string {
  const apps = join(ctx.tmp(), 'apps')
  chmodSync(dirname(apps), 0o755)
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(apps, name)), { recursive: true })
    writeFileSync(
      join(apps, name),
      typeof content === 'string' ? content.replaceAll('@', apps) : content,
      { mode: 0o755 },
    )
  }
  return apps
}

export async function openSite(
  ctx: Context,
  apps: string,
  {
    licensed = [],
    bytesMax = 2 ** 30,
    ...more
  }: Partial<SoftwareParts> & { licensed?: string[]; bytesMax?: number } = {},
) {
  const spool = ctx.tmp()
  const chunks = await openChunkStore({ directory: spool, bytesMax, graceMs: 0 })
  const settings = { exported: [apps], noExport: [] as string[], own: [], licensed }
  const [time, log] = [{ ms: 0 }, [] as string[]]
  const note = (text: string): void => void log.push(text)
  const parts = {
    directory: ctx.tmp(),
    chunks,
    logger: { info: note, warn: note },
    settings: () => settings,
    now: () => time.ms,
    profile: '/dev/null',
    ...more,
  }
  let service = openSiteSoftware(parts)
  ctx.after(() => service.stop().then(() => chunks.close()))
  const context = {
    terminal: { env: {}, err: {}, nowEpochMs: Date.now },
    client: () => ({
      call: (_: string, { body }: { body: SiteLayersBody }) => service.request('ada', body),
    }),
  } as unknown as Command
  const describe = async (name: string, request?: Partial<SiteLayerRequest>, waits = true) =>
    (
      await describeSiteLayers(
        context,
        [{ path: join(apps, name), content: 'installation', ...request }],
        { waits },
      )
    )[0]!
  const list = async (name: string, request?: Partial<SiteLayerRequest>): Promise<SiteLayer> => {
    const layer = await describe(name, request)
    assert.ok('key' in layer, JSON.stringify(layer))
    return layer as SiteLayer
  }
  const pack = async (layer: SiteLayer) =>
    (await siteArchives(context, [listedLayerOf(layer)], line)).get(layer.path)!
  return {
    chunks,
    spool,
    settings,
    time,
    log,
    context,
    describe,
    list,
    pack,
    service: () => service,
    refusalOf: (name: string) => describe(name).then((one) => 'refusal' in one && one.refusal),
    async restart() {
      await service.stop()
      service = openSiteSoftware(parts)
    },
    /** Returns a new directory with the archive's entries. */
    async unpack(layer: SiteLayer): Promise<string> {
      const blocks = await Promise.all(
        (await pack(layer)).chunks.map(async (hash) => (await chunks.read(hash))!),
      )
      const cwd = ctx.tmp()
      execFileSync('tar', ['-x'], { cwd, input: zstdDecompressSync(Buffer.concat(blocks)) })
      return cwd
    },
  }
}
