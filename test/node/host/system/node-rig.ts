// Creates the root directory of a small compute node, and runs the job that packs it.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { zstdDecompressSync } from 'node:zlib'
import { packingJob } from '../../../../node/host/probe/packing-job.ts'
import { parseReport } from '../../../../node/host/probe/script.ts'
import type { SystemRules } from '../../../../node/host/system/contents.ts'
import {
  readPublishedSystem,
  systemStatus,
  type SystemRequest,
} from '../../../../node/host/system/published-system.ts'
import type { SystemChoices } from '../../../../protocol/api/system-layer.ts'
import { assert, type Context } from '../../../harness.ts'

export type Files = Readonly<Record<string, string | Uint8Array>>

export function writeFiles(root: string, files: Files, script = ''): void {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), content)
  }
  execFileSync('sh', ['-ec', `chmod -R a+rX .; ${script}`], { cwd: root })
}

export function namesOf(choices: SystemChoices | undefined): string[] {
  return choices!.listed.map(({ kind, name }) => `${kind} ${name}`).toSorted()
}

export function openNode(ctx: Context, rules: SystemRules) {
  const [root, site] = [ctx.tmp(), ctx.tmp()]
  const env = { ...process.env, DPKG_ADMINDIR: `${root}/var/lib/dpkg`, HOME: ctx.tmp() }
  writeFiles(root, { 'var/lib/dpkg/status': '' })
  writeFileSync(`${env.HOME}/.rpmmacros`, `%_dbpath ${root}/var/lib/rpm\n`)
  writeFileSync(`${env.HOME}/apt.conf`, `Dir "${root}";\n`)

  /** Returns the job's archive, and a function that gives the daemon that or another one. */
  function pack(request: Partial<SystemRequest> = {}) {
    const task = ctx.tmp()
    mkdirSync(`${task}/.gridnode`)
    const job = packingJob(site, rules, { include: [], isPreview: false, ...request })
    const script = job.script.replace('\ncd /\n', `\ncd ${root}\n`)
    assert.ok(script !== job.script)
    const report = execFileSync('sh', ['-c', script], {
      cwd: task,
      env: { ...env, APT_CONFIG: `${env.HOME}/apt.conf` },
      encoding: 'utf8',
    })
    const fileOf = (name: string) => readFileSync(join(task, '.gridnode', name))
    const archive = fileOf('system.tar')
    const publish = (bytes = archive): Promise<void> =>
      job.collect(
        parseReport(report),
        async (name, { offset, bytesMax }) =>
          (name === 'system.tar' ? bytes : fileOf(name)).subarray(offset, offset + bytesMax),
        new AbortController().signal,
      )
    return { archive, publish }
  }

  return {
    root,
    site,
    pack,
    /** @param script runs in the package's tree */
    installDeb(name: string, fields: string, files: Files, script = ''): void {
      const tree = ctx.tmp()
      const control = `Package: ${name}\nVersion: 1\nArchitecture: all\nDescription: x\n${fields}\n`
      writeFiles(tree, { ...files, 'DEBIAN/control': control }, script)
      const install = `dpkg-deb -Znone -b ${tree} p.deb
        dpkg --root=${root} --log=log --force-not-root,bad-path,depends,unsafe-io -i p.deb`
      execFileSync('sh', ['-ec', install], { cwd: ctx.tmp(), env, stdio: 'pipe' })
    },
    /** Returns the layer's record, its archive as text, and a directory with its files. */
    async publish(...include: string[]) {
      await pack({ include }).publish()
      const { archivePath } = (await readPublishedSystem(site, rules))!
      const [input, top] = [zstdDecompressSync(readFileSync(archivePath)), ctx.tmp()]
      execFileSync('tar', ['-x', '--strip-components=1'], { input, cwd: top })
      return { ...(await systemStatus(site, rules))!, text: input.toString('latin1'), top }
    },
  }
}
