// Tests which directories a job's modules stand for, and how collections and licenses are read.

import { mkdirSync } from 'node:fs'
import { collectionCommands } from '../../../../cli/submit/software/site-layers/collections.ts'
import { pathsOfSteps } from '../../../../cli/submit/software/site-layers/module-paths.ts'
import { licenseOf } from '../../../../protocol/rules/jobs/platform/home-software.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('the software of the home')

t('[SOFT-3] a module stands for its installation, and not for the tree above it', (ctx) => {
  const top = `${ctx.tmp()}/apps`
  const paths = {
    PATH: 'software/oneapi/2024/compiler/bin',
    PYTHONPATH: 'spack/py-six-1.16-k3vq7xw/lib/python3.11/site-packages',
    PSEUDO_DIR: 'data/pseudo',
    INSTALLPATH: 'software',
    APPS: '',
  }
  const env = Object.fromEntries(
    Object.entries(paths).map(([name, one]) => [name, `${top}/${one}`]),
  )
  for (const path of Object.values(env)) mkdirSync(path, { recursive: true })
  const before = { loaded: [], directories: [], env: {} }
  const after = { ...before, loaded: ['oneapi/2024', 'py-six/1.16'], env }
  assert.equal(
    pathsOfSteps([{ before, after, isChosen: true }], [top]).map((one) => [
      one.path.slice(top.length),
      one.isRequired,
    ]),
    [
      ['/software/oneapi/2024', true],
      ['/spack/py-six-1.16-k3vq7xw', true],
      ['/data/pseudo', false],
    ],
  )
})

t('[SOFT-2] reads the collections of Environment Modules and of Lmod 7', () => {
  const commands =
    '#%Module5.1\r\nmodule use --append /a\r\nmodule use --append /b\r\nmodule load --tag=auto-loaded gcc/12\r\nmodule load bwa\r\n'
  const entry = (name: string, order: number, depth = 0): string =>
    `x = {\n["fn"] = "/a/${name}",\n["fullName"] = "${name}",\n["loadOrder"] = ${order},\npropT = {},\n` +
    `["stackDepth"] = ${depth},\n["status"] = "active",\n["userName"] = "${name}",\n},\n`
  const table = `_ModuleTable_ = {\nmT = {\n${entry('bwa', 3)}${entry('gcc/12', 1)}${entry('zlib/1', 2, 1)}},\nmpathA = {\n"/a", "/b",\n},\n}`
  for (const text of [commands, table]) {
    assert.equal(collectionCommands(text).join(' '), 'purge, use,/b use,/a load,gcc/12 load,bwa')
  }
})

t('a licensed name matches its versions and directories, but no longer word', () => {
  const isLicensed = (name: string): boolean => !!licenseOf(name, ['vasp', 'intel*', 'orca/5'])
  const licensed = [
    'VASP/6.4',
    'chem/vasp6',
    '/spack/vasp-6.4-k3vq7xw/bin',
    'intelmpi/2021',
    'ORCA/5.0.4',
  ]
  assert.equal(
    [...licensed, 'vaspkit/1', 'py4vasp/0.7', 'orca/6', 'HDF5/1.14-intel-2022a'].filter(isLicensed),
    licensed,
  )
})
