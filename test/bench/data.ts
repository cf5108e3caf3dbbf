// Measures downloads by URL against curl, from the submit command to the first line of the script
// at another site. The server is nginx with TLS. Each round uses new content, so the cache misses.

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { ended, openFederation } from '../e2e/federation.ts'
import { assert, eventually } from '../harness.ts'
import { startFileServer } from '../real/data/file-server.ts'
import { benchContext } from './context.ts'
import { paired, seconds, timeFigure, type Figure } from './results.ts'

const rounds = 3
const mebibyte = 2 ** 20

export async function dataFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const directives = ['location /slow { limit_rate 16m; }']
    const { origin, root, certificate } = await startFileServer(ctx, { tls: true, directives })
    process.env['NODE_EXTRA_CA_CERTS'] = certificate
    ctx.after(() => delete process.env['NODE_EXTRA_CA_CERTS'])
    const federation = await openFederation(ctx, {
      sites: [{ name: 'home' }, { name: 'host', set: { 'data.allow': `["${origin}"]` } }],
      set: { 'log.level': '"warn"' },
    })
    const [home, folder] = [federation.site('home'), ctx.tmp()]
    const [stamp, copy] = [join(folder, 'stamp'), join(folder, 'copy')]
    writeFileSync(join(folder, 'job.sh'), `#!/bin/sh\ndate +%s%N > ${stamp}\n`)

    const submit = async (name: string, sizeBytes: number): Promise<number> => {
      const input = `${origin}/${name},sha256=${createFile(join(root, name), sizeBytes)}`
      const resources = '--sites host --memory 64MiB --walltime 1m --budget 100cr'.split(' ')
      const words = ['submit', '--json', ...resources, '--in', input, 'job.sh']
      rmSync(stamp, { force: true })
      const startEpochMs = Date.now()
      const { code, out, err } = await gridnodeAs(home, words, { user: 'bench', folder })
      assert.equal(code, 0, err)
      // Polling the API would take CPU time from the transfer.
      await eventually(() => existsSync(stamp), { what: 'the script has started' })
      await ended(home, (JSON.parse(out) as { job: string }).job)
      return (Number(readFileSync(stamp, 'utf8')) / 1e6 - startEpochMs) / 1000
    }
    const curl = async (name: string, isVerified: boolean): Promise<number> => {
      const spent = await seconds(() => {
        execFileSync('curl', ['-fsS', '--cacert', certificate, '-o', copy, `${origin}/${name}`])
        if (isVerified) execFileSync('openssl', ['dgst', '-sha256', copy])
      })
      rmSync(copy)
      return spent
    }
    return [
      timeFigure(
        'submit to first line, 512 MiB by HTTPS with sha256 (goal: 0.71)',
        'curl, then openssl dgst',
        await paired(
          rounds,
          () => submit('fast', 512 * mebibyte),
          () => curl('fast', true),
        ),
      ),
      timeFigure(
        'submit to first line, 128 MiB at 16 MiB/s per connection (goal: 3)',
        'curl',
        await paired(
          rounds,
          () => submit('slow', 128 * mebibyte),
          () => curl('slow', false),
        ),
      ),
    ]
  } finally {
    await ctx.end()
  }
}

/** Writes and syncs a file with random content, and returns its SHA-256. */
function createFile(path: string, sizeBytes: number): string {
  const script = 'openssl rand "$1" | tee "$2" | openssl dgst -sha256 -r && sync "$2"'
  return execFileSync('sh', ['-c', script, 'sh', String(sizeBytes), path], {
    encoding: 'utf8',
  }).slice(0, 64)
}
