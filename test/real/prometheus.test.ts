// Tests that a real Prometheus scrapes a real site, and that the alert rules and the dashboard use
// only existing metrics.

import { spawn, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openFederation } from '../e2e/federation.ts'
import { assert, eventually, exitOf, suite, type Context } from '../harness.ts'
import { freePort } from './free-ports.ts'

const t = suite('Prometheus alerts and metrics')
const deploy = join(import.meta.dirname, '../../docs/deploy')
const rules = join(deploy, 'prometheus/gridnode.rules.yml')

function promtool(ctx: Context, words: readonly string[], input = ''): string {
  const { error, status, stdout, stderr } = spawnSync('promtool', words, {
    input,
    encoding: 'utf8',
  })
  if (error) ctx.skip('promtool is not installed (Debian: prometheus)')
  assert.equal([status, stderr], [0, ''], stdout)
  return stdout
}

/** Substitutes the variables as Grafana does. */
function expressions(): string[] {
  const { panels } = JSON.parse(readFileSync(join(deploy, 'grafana/gridnode.json'), 'utf8')) as {
    panels: { targets?: { expr: string }[] }[]
  }
  return panels
    .flatMap(({ targets = [] }) => targets)
    .map(({ expr }) => expr.replaceAll('$site', '.*').replaceAll('$__rate_interval', '1m'))
}

t('each alert fires only under its condition', (ctx) => {
  promtool(ctx, ['check', 'rules', rules])
  promtool(ctx, ['test', 'rules', join(deploy, 'prometheus/gridnode.rules.test.yml')])
})

t('a scraped site exposes every metric that the rules and the dashboard use', async (ctx) => {
  promtool(ctx, ['--version'])
  const [sitePort, port] = [await freePort(), await freePort()]
  const federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      { name: 'b.example', cores: 1 },
    ],
  })
  const site = federation.site('a.example')
  site.configure(ctx, { 'metrics.listen': `"127.0.0.1:${sitePort}"` })
  await site.bringUp()
  const plain = await (await fetch(`http://127.0.0.1:${sitePort}/metrics`)).text()
  promtool(ctx, ['check', 'metrics'], plain)

  const folder = ctx.tmp()
  writeFileSync(
    join(folder, 'prometheus.yml'),
    JSON.stringify({
      global: { scrape_interval: '1s', evaluation_interval: '1s' },
      rule_files: [rules],
      scrape_configs: [
        { job_name: 'gridnode', static_configs: [{ targets: [`127.0.0.1:${sitePort}`] }] },
      ],
    }),
  )
  const prometheus = spawn(
    'prometheus',
    [
      `--config.file=${folder}/prometheus.yml`,
      `--storage.tsdb.path=${folder}/data`,
      `--web.listen-address=127.0.0.1:${port}`,
    ],
    { stdio: 'ignore' },
  )
  const ended = new Promise((resolve) => prometheus.once('exit', resolve))
  ctx.after(() => {
    prometheus.kill('SIGKILL')
    return ended
  })
  const ask = async <T>(path: string): Promise<T> => {
    const answer = await fetch(`http://127.0.0.1:${port}/api/v1/${path}`)
    const { status, data, error } = (await answer.json()) as {
      status: string
      data: T
      error?: string
    }
    assert.equal([path, status, error], [path, 'success', undefined])
    return data
  }
  const query = async (expr: string): Promise<unknown[]> =>
    (await ask<{ result: unknown[] }>(`query?query=${encodeURIComponent(expr)}`)).result
  await eventually(async () => (await query('up{job="gridnode"} == 1')).length === 1, {
    unless: exitOf(prometheus),
  })
  const names = new Set(await ask<string[]>('label/__name__/values'))
  const alerts = [...readFileSync(rules, 'utf8').matchAll(/^ +expr: (.*)$/gm)].map(
    ([, one]) => one!,
  )
  assert.equal(alerts.length, 24)
  for (const expr of [...alerts, ...expressions()]) {
    await query(expr)
    for (const [name] of expr.matchAll(/\b(gridnode|process)_[a-z_]+/g)) {
      assert.ok(names.has(name), `${name} is in no scrape, but in ${expr}`)
    }
  }
})
