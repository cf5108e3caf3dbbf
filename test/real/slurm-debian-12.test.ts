// Repeats the tests of the Slurm driver with the machine's own Slurm, which is 22.05 on Debian 12.
// The other files use the Slurm that install-slurm unpacks.
// tier: full

process.env['GRIDNODE_TEST_SLURM_PREFIX'] = '/usr'

await import('./slurm-driver.test.ts')
await import('./slurm-accounting.test.ts')
await import('./slurm-drills.test.ts')
await import('./slurm-processes.test.ts')
await import('./slurm-reading.test.ts')
await import('./slurm-setups.test.ts')
await import('./rentals/slurm.test.ts')
await import('../e2e/slurm-limits.test.ts')
