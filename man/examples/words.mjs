#!/usr/bin/env node
// A job queue without a client library: each job counts the words of a text.
//
// Usage: words.mjs ask KEY <TEXT    submit a job, and print its result
//        words.mjs work [N]         work on jobs, N at a time
//
// The queue is $RINGFS/queues/words. A note has at most 64 KiB, so the texts are
// files in $TEXTS, a folder that all machines share. words.py does the same.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import { open, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const QUEUE = `${process.env.RINGFS}/queues/words`;
const TEXTS = process.env.TEXTS;

async function countWords(job) {
	const words = (await readFile(`${TEXTS}/${job.text}`, 'utf8')).match(/\S+/g);
	if (!words) throw new RangeError('the text is empty');
	return words.length;
}

// Nothing is submitted before the rename, however this process ends.
async function submit(key, text) {
	if (/^\.|\//.test(key)) throw new Error(`${key}: a key is a file name and must not begin with a dot`);
	const name = randomUUID(), scratch = `${QUEUE}/submit/.${name}`;
	const file = await open(`${TEXTS}/${name}`, 'wx');
	await file.writeFile(text).then(() => file.sync()).finally(() => file.close());
	try {
		await writeFile(scratch, JSON.stringify({ text: name }));
		await rename(scratch, `${QUEUE}/submit/${key}`);
	} catch (error) {
		if (error.code !== 'EEXIST') throw error;
		await rm(`${TEXTS}/${name}`); // the job already exists: use its result
	} finally {
		await rm(scratch, { force: true });
	}
}

const load = async (path) => JSON.parse(await readFile(path));

async function resultOf(key) {
	for (; fs.existsSync(`${QUEUE}/keys/${key}`); await sleep(100)) {
		if (fs.existsSync(`${QUEUE}/parked/${key}`))
			throw new Error(`${key}: ${(await load(`${QUEUE}/parked/${key}`)).error ?? 'parked'}`);
	}
	return (await load(`${QUEUE}/done/${key}`)).result;
}

async function workOn(path) {
	const job = await load(path), tmp = `${dirname(path)}/.tmp`;
	let end = 'done';
	try {
		job.result = await countWords(job);
	} catch (error) {
		job.error = `${error}`;
		end = 'recover';
	}
	// The note keeps the job: if we die now, it can be repeated.
	await writeFile(tmp, JSON.stringify(job));
	await rename(tmp, path);
	await rename(path, `${QUEUE}/${end}/${basename(path)}`);
}

// A blocking read would occupy a thread of the pool, and keep the process from
// exiting. No event reports that the daemon has died, so the wait has a timeout.
async function waitForKey(take, watcher) {
	for (;;) {
		try {
			return `${QUEUE}/${fs.readFileSync(take.fd, 'utf8').slice(0, -1)}`;
		} catch (error) {
			if (error.code !== 'EAGAIN') throw error;
		}
		await once(watcher, 'change', { signal: AbortSignal.timeout(1000) }).catch(() => {});
	}
}

async function work() {
	const watcher = fs.watch(`${QUEUE}/status`);
	for (;;) {
		const take = await open(`${QUEUE}/take`, fs.constants.O_RDWR | fs.constants.O_NONBLOCK);
		const path = await waitForKey(take, watcher);
		// This fails if, for example, the key was reassigned.
		await workOn(path).catch((error) => console.error(error.message));
		await take.close();
	}
}

const [verb, argument] = process.argv.slice(2);
try {
	if (verb === 'work') {
		process.on('SIGTERM', () => process.exit());
		await Promise.all(Array.from({ length: argument ?? 1 }, work));
	} else if (verb === 'ask' && argument) {
		await submit(argument, await buffer(process.stdin));
		console.log(await resultOf(argument));
	} else {
		throw new Error('usage: words.mjs ask KEY <TEXT, or words.mjs work [N]');
	}
} catch (error) {
	console.error(error.message);
	process.exit(1);
}
