// Runs Cromwell from conda-forge through `gridnode tes`, with every task in an image at another site
// of the campus.
// time limit: 3600 s

import { cpSync, realpathSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { openCampus, type Campus } from '../campus/campus.ts'
import { relayPorts } from '../campus/relay.ts'
import { assert, eventually, suite } from '../harness.ts'
import { busyboxRoot, startRegistry } from '../real/data/registry.ts'
import { runProgram } from '../real/data/service.ts'
import { installPrefix } from './campus/conda.ts'
import { recipe } from './campus/recipes.ts'

const t = suite('Cromwell through TES')
const steps = 50
const endpoint = 'http://127.0.0.1:8000/ga4gh/tes/v1/tasks'
let campus: Campus
let image: string

const ada = () => campus.site('embedded').user('ada')

const config = recipe('TES', 'backend.providers')

t.before(async (ctx) => {
  const registry = await startRegistry(ctx)
  const root = busyboxRoot(ctx, { 'etc/tool-version': '1.7\n' })
  // Cromwell's script needs bash, and GNU find.
  for (const program of ['/bin/bash', '/bin/find']) {
    for (const path of [program, ...runProgram(ctx, 'ldd', [program]).match(/\/\S+/g)!]) {
      rmSync(join(root, path), { force: true })
      cpSync(realpathSync(path), join(root, path))
    }
  }
  image = registry.push(root, 'lab/tools:1.7').replace('docker://', '')
  campus = await openCampus(ctx, { set: { 'data.allow': JSON.stringify([registry.origin]) } })
  for (const { id } of campus.sites) {
    await relayPorts(ctx, campus.network.within(id), [new URL(registry.origin).port])
  }
  await installPrefix(ctx, ada(), `${ada().home}/cromwell`, ['cromwell'])
  ada().write('flow/tes.conf', config)
  ada().write('flow/options.json', '{"workflow_failure_mode": "ContinueWhilePossible"}')
  const start = 'gridnode tes --port 8000 --state ~/.tes --place remote . $SCRATCH'
  await ada().run(`setsid ${start} >tes.log 2>&1 </dev/null &`, { cwd: 'flow' })
  await eventually(() => ada().exists('.tes/port'))
})

interface Metadata {
  readonly status: string
  readonly outputs: Readonly<Record<string, unknown>>
  readonly calls: Readonly<
    Record<string, readonly { readonly executionStatus: string; readonly stderr: string }[]>
  >
}

async function runCromwell(
  wdl: string,
  expected: string,
): Promise<Metadata & { readonly log: string }> {
  ada().write('flow/main.wdl', wdl)
  const script = `TES_TOKEN=$(cat ~/.tes/token) ~/cromwell/bin/java -Dconfig.file=tes.conf \\
    -XX:TieredStopAtLevel=1 -jar ~/cromwell/share/cromwell/cromwell.jar run main.wdl -m run.json -o options.json`
  // On a busy machine, the workflow outlasts the time limit of a command.
  const detached = `rm -f run.*; setsid sh -c '${script}; touch run.ended' >run.log 2>&1 </dev/null &`
  await ada().run(detached, { cwd: 'flow' })
  await eventually(() => ada().exists('flow/run.ended'), { timeoutSeconds: 19 * 60 })
  const log = ada().read('flow/run.log')
  const logs = log.slice(-9_000) + ada().read('flow/tes.log').slice(-3_000)
  assert.ok(ada().exists('flow/run.json'), logs)
  const metadata = JSON.parse(ada().read('flow/run.json')) as Metadata
  assert.equal(metadata.status, expected, logs)
  return { ...metadata, log }
}

const runtime = (more = ''): string =>
  `runtime { docker: "${image}"  memory: "200 MB"  walltime: "10m"  ${more} }`

t('a failing step fails the workflow with its message, and the other steps finish', async () => {
  const wdl = `version 1.0
task check {
  input { Int n  String site }
  command <<<
    set -e; mkdir out; touch out/report
    echo "$(cat /etc/tool-version) $(id -un) $GRIDNODE_SITE $GRIDNODE_WALLTIME_SECONDS" >&2
    exit ~{n}
  >>>
  ${runtime('sites: site')}
  output { File report = "out/report" }
}
workflow main {
  scatter (one in [(0, "slurm.example"), (3, "sge.example")]) { call check { input: n = one.left, site = one.right } }
}
`
  const { calls, log } = await runCromwell(wdl, 'Failed')
  const ends = calls['main.check']!.map((one) => `${one.executionStatus} ${ada().read(one.stderr)}`)
  assert.match(
    ends.join(''),
    /^Done 1\.7 gridjob\d slurm\.example 600\nFailed 1\.7 gridjob\d sge\.example 600\n$/,
    ends.join('') + log,
  )
  assert.match(log, 'exited with return code 3')
})

t('a scatter of 50 steps with 300 outputs each is gathered', async () => {
  await ada().run('echo ACGT >$SCRATCH/reference.fa')
  const wdl = `version 1.0
task split {
  input { File reference  Int n }
  command <<<
    for i in $(seq 300); do echo $((i * ~{n})) >part_$i.txt; done
    cat ~{reference} >summary.txt
  >>>
  ${runtime()}
  output { Array[File] parts = glob("part_*.txt")  File summary = "summary.txt" }
}
task gather {
  input { Array[File] parts  Array[File] summaries }
  command <<< xargs cat <~{write_lines(parts)} | awk '{ sum += $1 } END { print sum }'; cat ~{sep=" " summaries} | wc -l >>>
  ${runtime()}
  output { Array[String] lines = read_lines(stdout()) }
}
workflow main {
  File reference = "${ada().scratch}/reference.fa"
  scatter (n in range(${steps})) { call split { input: reference = reference, n = n } }
  call gather { input: parts = split.parts[1], summaries = split.summary }
  output { Array[String] lines = gather.lines  Int count = length(flatten(split.parts)) }
}
`
  const { outputs } = await runCromwell(wdl, 'Succeeded')
  assert.equal(outputs, { 'main.count': steps * 300, 'main.lines': ['45150', String(steps)] })
})

t('another user cannot use the endpoint, even with its token', async () => {
  const request = `curl -s -o /dev/null -w '%{http_code}' -u any:${ada().read('.tes/token')} ${endpoint}`
  assert.equal(await ada().run(request), '200')
  assert.equal((await campus.site('embedded').user('bob').attempt(request)).out, '000')
})
