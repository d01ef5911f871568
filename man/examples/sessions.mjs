#!/usr/bin/env node
// Usage: sessions.mjs DIR, where DIR is a queue with spread=even. Each session
// counts, and saves its count as a checkpoint. See ringfs-programming(7).
import { once } from 'node:events';
import fs from 'node:fs';
import { open, readFile, rename, writeFile } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const queue = process.argv[2];
const report = (error) => console.error(error.message);

async function serve(path) {
	const key = basename(path), tmp = `${dirname(path)}/.tmp`;
	let count = Number(await readFile(path, 'utf8'));
	while (fs.existsSync(path) && !fs.existsSync(`${queue}/release/${key}`)) {
		await sleep(500); // your work
		await writeFile(tmp, `${++count}\n`);
		await rename(tmp, path);
		console.log(`${key} ${count}`);
	}
}

// A blocking read would occupy a thread of the pool, and keep the process from
// exiting. No event reports that the daemon has died, so the wait has a timeout.
async function waitForKey(take, watcher) {
	for (;;) {
		try {
			return `${queue}/${fs.readFileSync(take.fd, 'utf8').slice(0, -1)}`;
		} catch (error) {
			if (error.code !== 'EAGAIN') throw error;
		}
		await once(watcher, 'change', { signal: AbortSignal.timeout(1000) }).catch(() => {});
	}
}

async function accept() {
	for (;;) {
		let take, watcher;
		try {
			watcher = fs.watch(`${queue}/status`);
			take = await open(`${queue}/take`, fs.constants.O_RDWR | fs.constants.O_NONBLOCK);
			serve(await waitForKey(take, watcher)).finally(() => take.close()).catch(report);
		} catch (error) {
			report(error);
			await take?.close().catch(report);
			await sleep(1000);
		}
		watcher?.close();
	}
}

process.on('SIGTERM', () => process.exit());
for (let i = 0; i < 32; i++) accept(); // This many sessions can move here at a time.
