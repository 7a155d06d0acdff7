/** Interrupts even small requests after every key, lets time pass inside entries, and crashes the member there. */
import { slicerOf } from "../../src/platform/slicer.ts";
import type { Fault } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";

/** @returns a function that ends the fault. */
export function sliceApplies(machine: Machine, fault: Fault & { kind: "slicedApply" }, crash: () => void): () => void {
  const { member } = machine;
  if (member === undefined) return () => undefined;
  const { backend, platform } = member;
  const slicer = slicerOf(platform.clock);
  const { meter, stepsPerIteration, requestIteration } = slicer;
  const { unitsPerStep } = meter;
  // Faults may overlap; the first one stays in effect.
  if (stepsPerIteration < 1) return () => undefined;
  const original = {
    pauseCommits: backend.pauseCommits.bind(backend),
    resumeCommits: backend.resumeCommits.bind(backend),
  };
  let isInEntry = false;
  let stepsToCrash = fault.crashAtStep;
  backend.pauseCommits = () => {
    isInEntry = true;
    original.pauseCommits();
  };
  backend.resumeCommits = () => {
    isInEntry = false;
    original.resumeCommits();
  };
  meter.unitsPerStep = fault.unitsPerStep;
  slicer.stepsPerIteration = 1 / 2;
  slicer.requestIteration = (run) => {
    const next = (): void => (isInEntry && --stepsToCrash === 0 ? crash() : run());
    platform.clock.setTimer(next, isInEntry ? fault.pauseMs : 0.1);
  };
  return () => {
    stepsToCrash = 0;
    meter.unitsPerStep = unitsPerStep;
    Object.assign(slicer, { stepsPerIteration, requestIteration });
    Object.assign(backend, original);
  };
}
