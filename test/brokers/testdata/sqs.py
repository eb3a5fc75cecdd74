"""Does with AWS's own library what the tests of SQS need. The arguments are a command and the server's URL."""

import datetime
import json
import sys
from unittest import mock

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

command, url, *arguments = sys.argv[1:]
sqs = boto3.client("sqs", endpoint_url=url, region_name="eu-west-1", aws_access_key_id="a", aws_secret_access_key="b")


def create(name):
    attributes = {"FifoQueue": "true"} if name.endswith(".fifo") else {}
    return sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]


def drain(queue):
    found = []
    while True:
        batch = sqs.receive_message(
            QueueUrl=queue, MaxNumberOfMessages=10, MessageAttributeNames=["All"], AttributeNames=["All"]
        ).get("Messages")
        if not batch:
            return found
        found += batch
        entries = [{"Id": str(i), "ReceiptHandle": m["ReceiptHandle"]} for i, m in enumerate(batch)]
        sqs.delete_message_batch(QueueUrl=queue, Entries=entries)


def sign(secret, date, body):
    headers = {
        "Content-Type": "application/x-amz-json-1.0",
        "X-Amz-Target": "AmazonSQS.SendMessage",
        "Content-Length": str(len(body.encode())),
    }
    request = AWSRequest("POST", url + "/", headers, body.encode())
    now = datetime.datetime.strptime(date + "+0000", "%Y%m%dT%H%M%SZ%z")
    with mock.patch("botocore.auth.get_current_datetime", return_value=now):
        SigV4Auth(Credentials("AKIA1", secret), "sqs", "eu-west-1").add_auth(request)
    return request.headers["Authorization"]


print(json.dumps({"create": create, "drain": drain, "sign": sign}[command](*arguments)))
